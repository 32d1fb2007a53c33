/** Snapshots that real servers wrote, whole and damaged, and append-only files that begin with one. */
import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { gzipSync } from 'node:zlib'
import { SkipReport } from '../../../src/import/file-key.ts'
import { readKeys } from '../../../src/import/read-file.ts'
import { readAppendOnlyDirectory } from '../../../src/import/redis/files.ts'
import { HearsayError } from '../../../src/errors.ts'
import { describeEachMap } from '../../harness/each-map.ts'
import { ended, useFileCommands } from '../../harness/file-commands.ts'
import { encodeCommand } from '../../harness/redis.ts'
import { SCALE } from '../../harness/scale.ts'
import { Seeded } from '../../harness/seeded.ts'
import { pieces, readRedis } from '../../unit/import/reading.ts'
import { SAMPLE, SNAPSHOTS } from './snapshot-sample.ts'

const snapshot = (server: string): Buffer => readFileSync(path.join(SNAPSHOTS, `${server}.rdb`))
const commands = (...lines: string[]): Buffer =>
  Buffer.concat(lines.map((line) => encodeCommand(line.split(' '))))
const withoutChecksum = (bytes: Buffer): Buffer => Buffer.from(bytes).fill(0, bytes.length - 8)

async function read(...parts: Buffer[]) {
  const leftOut = new SkipReport()
  return readRedis(await readKeys(pieces(Buffer.concat(parts), 500), leftOut), leftOut)
}

/** A snapshot without a checksum, of records that no server writes with a small sample. */
function handMade(...records: (number[] | string | Buffer)[]): Buffer {
  const parts = ['REDIS0012', ...records, [0xff], Buffer.alloc(8)]
  return Buffer.concat(parts.map((part) => Buffer.from(part as string, 'latin1')))
}

function length32(length: number): Buffer {
  const bytes = Buffer.alloc(5, 0x80)
  bytes.writeUInt32BE(length, 1)
  return bytes
}

describe('import of Redis RDB files', () => {
  const always = ['1 HyperLogLog', '1 stream']
  const fieldTtl = '2 hash key with a TTL on a field'
  const leftOutOf = {
    'redis-6.2': always,
    'redis-7.0': [...always, '1 script'],
    'redis-7.2': [...always, '1 script'],
    'redis-7.4': [...always, '1 script'],
    'redis-8.8': [...always, '1 script', fieldTtl, '1 array', '1 module value'],
    'valkey-9.1': [...always, '1 script', fieldTtl],
  }
  for (const [server, expected] of Object.entries(leftOutOf)) {
    it(`reads a file from ${server}, and counts the keys of unsupported types`, async () => {
      const { form, found, leftOut } = await read(snapshot(server))
      assert.equal(form, 'a Redis snapshot (RDB)')
      assert.deepEqual(found, SAMPLE)
      assert.deepEqual(leftOut.sort(), expected.toSorted())
    })
  }

  it('reads a file that is compressed, has no checksum, or ends with a replication EOF marker', async () => {
    const bytes = snapshot('redis-7.0')
    const mark = Buffer.from('0123456789'.repeat(4))
    for (const parts of [[gzipSync(bytes)], [withoutChecksum(bytes)], [bytes, mark]]) {
      const { found, leftOut } = await read(...parts)
      assert.deepEqual([found, leftOut.length], [SAMPLE, 3])
    }
    const { leftOut } = await read(bytes, Buffer.alloc(9))
    assert.ok(leftOut.includes('9 byte after the end of the snapshot'))
  })

  it('rejects a file that is truncated at any offset', async () => {
    const bytes = snapshot('redis-8.8')
    for (let length = 9; length < bytes.length; length += 3) {
      await assert.rejects(read(bytes.subarray(0, length)), /incomplete or damaged at byte \d+/)
    }
  })

  it('never crashes on a corrupted byte, and always detects the corruption if the file has a checksum', async () => {
    const random = new Seeded(45)
    const files = readdirSync(SNAPSHOTS).map((name) => snapshot(path.basename(name, '.rdb')))
    const isRefusal = (error: unknown): boolean => {
      assert.ok(error instanceof HearsayError, (error as Error).stack)
      assert.match(error.message, /byte \d+/)
      return true
    }
    for (let run = 0; run < 60 * SCALE; run++) {
      const bytes = Buffer.from(random.pick(files))
      const at = random.int(9, bytes.length - 1)
      const extreme = random.pick([0, 0x80, 0x81, 0xc3, 0xf0, 0xff])
      bytes[at] =
        random.chance(0.3) && bytes[at] !== extreme ? extreme : bytes[at]! ^ random.int(1, 255)
      await assert.rejects(read(bytes), isRefusal, `run ${run}`)
      await read(withoutChecksum(bytes)).catch(isRefusal)
    }
  })

  it('does not allocate for a length that exceeds the file', async () => {
    const huge = [0x81, ...Buffer.alloc(8, 0x7f)]
    for (const record of [
      ['\0\x01k', huge],
      ['\x04\x01k', huge],
    ]) {
      await assert.rejects(read(handMade(...record)), /at byte 21: .* does not fit/)
    }
    const bomb = handMade('\0\x01k\xc3\x02', length32(2 ** 24), '\0a')
    await assert.rejects(read(bomb), /at byte 12: a compressed string is invalid/)
  })

  it('reports an unknown value type with its byte offset', async () => {
    await assert.rejects(read(handMade('\x63\x01k')), /REDIS0012.*unknown type 99 at byte 9/)
  })

  it('rejects a Redis 2.4 hash as too old', async () => {
    await assert.rejects(read(Buffer.from('REDIS0002\x09\x01k')), /REDIS0002\) is too old/)
  })

  for (const backLength of ['00ffff', '7fff']) {
    it(`reads a listpack entry of 16,383 bytes whose back-length is encoded as 0x${backLength}`, async () => {
      const member = 'm'.repeat(16_378)
      const listpack = Buffer.concat([
        Buffer.from('000000000200f0fa3f0000', 'hex'),
        Buffer.from(member),
        Buffer.from(`${backLength}0701ff`, 'hex'),
      ])
      listpack.writeUInt32LE(listpack.length)
      const { found } = await read(
        handMade('\x12\x01l\x01\x02', length32(listpack.length), listpack),
      )
      assert.deepEqual(found, { l: [`0:${member}`, '1:7'] })
    })
  }

  it('counts keys that hearsay cannot store', async () => {
    const tooLarge = [length32(2 ** 24 + 1), Buffer.alloc(2 ** 24 + 1)]
    const { found, leftOut } = await read(
      handMade(
        '\0\x01a',
        ...tooLarge,
        '\0\0\0',
        '\0\x03\0\xffk\0',
        '\0\x01b\x011',
        '\xfe\x10\0\x01c\0',
      ),
    )
    assert.deepEqual(found, { b: '1' })
    assert.deepEqual(leftOut, [
      '1 key with a value of more than 16777216 bytes',
      '1 key without a name',
      '1 key beginning with the bytes 00 ff',
      '1 key in a database above 15',
    ])
  })

  it('streams a large set in batches', async () => {
    const members = Array.from({ length: 2500 }, (_, n) => String(n + 1000))
    const { found, lines } = await read(
      handMade('\x02\x01s', length32(2500), ...members.map((member) => `\x04${member}`)),
    )
    assert.deepEqual([found, lines], [{ s: members }, [1, 1, 1]])
  })

  it('applies the commands that follow an RDB preamble', async () => {
    const { form, found } = await read(
      snapshot('redis-6.2'),
      commands('INCR n12', 'DEL text', 'APPEND expiring y', 'RENAME list empty', 'SWAPDB 15 3'),
    )
    const { text: _, list, '\0\xff\0d\x0flast': last, ...rest } = SAMPLE
    const expiring = ['xy', SAMPLE.expiring[1]]
    assert.equal(form, 'a Redis append-only file')
    assert.deepEqual(found, {
      ...rest,
      empty: list,
      n12: '13',
      expiring,
      '\0\xff\0d\x03last': last,
    })
    const flushed = await read(snapshot('redis-6.2'), commands('FLUSHDB', 'INCR n12'))
    assert.deepEqual(flushed.found, { n12: '1', '\0\xff\0d\x0flast': last })
    assert.deepEqual((await read(snapshot('redis-6.2'), commands('FLUSHALL'))).found, {})
  })
})

describeEachMap('import of a Redis AOF directory', (served) => {
  const { disk, hearsay, map } = useFileCommands(served)
  const MANIFEST = [
    'file old.aof seq 1 type h',
    '# a comment',
    'file "a b.2.base.rdb" seq 2 type b',
    'file a.2.incr.aof seq 2 type i startoffset 5',
    'file a.3.incr.aof seq 3 type i',
  ].join('\n')

  function directory(changes: Record<string, Buffer | string | undefined> = {}): void {
    const files = {
      'a.aof.manifest': MANIFEST,
      'a b.2.base.rdb': handMade('\0\x01a\x03100', '\0\x01b\x011'),
      'a.2.incr.aof': commands('INCR a', 'SELECT 1'),
      'a.3.incr.aof': commands('INCR a'),
      ...changes,
    }
    mkdirSync(disk.at('dir'))
    for (const [name, content] of Object.entries(files)) {
      if (content !== undefined) writeFileSync(disk.at(`dir/${name}`), content)
    }
  }

  for (const name of ['dir', 'dir/a.aof.manifest']) {
    it(`reads the files that the manifest lists, given the path of the ${name === 'dir' ? 'directory' : 'manifest'}`, async () => {
      directory()
      assert.deepEqual(
        await hearsay(`import ~/${name}`),
        ended(0, 'imported 2 keys, read as a Redis append-only directory'),
      )
      assert.deepEqual(map(), { a: '102', b: '1' })
    })
  }

  it('drops an unfinished transaction at the end of the last file', async () => {
    directory({ 'a.3.incr.aof': commands('MULTI', 'INCR a', 'INCR b', 'EXEC').subarray(0, -3) })
    assert.match((await hearsay('import ~/dir')).err, /left out: 1 transaction that is truncated/)
    assert.deepEqual(map(), { a: '101', b: '1' })
  })

  it('reads the files as they were when the import began', async () => {
    directory()
    const leftOut = new SkipReport()
    const reading = readAppendOnlyDirectory(disk.at('dir/a.aof.manifest'), leftOut, {})
    writeFileSync(disk.at('dir/a.3.incr.aof'), commands('INCR b'), { flag: 'a' })
    assert.deepEqual((await readRedis(await reading, leftOut)).found, { a: '102', b: '1' })
  })

  const refused: [what: string, changes: Parameters<typeof directory>[0], message: RegExp][] = [
    [
      'a file other than the last is truncated',
      { 'a.2.incr.aof': commands('INCR a').subarray(0, -1) },
      /a.2.incr.aof: line 1: .*more files/,
    ],
    [
      'the last file is corrupt',
      { 'a.3.incr.aof': `${String(commands('INCR a'))}*1\r\nx` },
      /a.3.incr.aof: line 6: .*damaged/,
    ],
    [
      'the base RDB file is truncated',
      { 'a b.2.base.rdb': 'REDIS0012\0\x01a\x09' },
      /a b.2.base.rdb: .* at byte 13/,
    ],
    [
      'a file listed in the manifest is missing',
      { 'a.2.incr.aof': undefined },
      /a.2.incr.aof, which the manifest lists: no such file/,
    ],
    ['the manifest is missing', { 'a.aof.manifest': undefined }, /its manifest is missing/],
    ['the manifest is empty', { 'a.aof.manifest': '' }, /lists no file/],
    [
      'a manifest line is malformed',
      { 'a.aof.manifest': 'file a seq 1' },
      /a.aof.manifest: line 1: expected/,
    ],
    [
      'the manifest lists a file outside the directory',
      { 'a.aof.manifest': 'file ../a seq 1 type b' },
      /line 1: the file is not in this directory/,
    ],
    [
      'the manifest lists files out of order',
      { 'a.aof.manifest': `${MANIFEST}\nfile a.2.incr.aof seq 2 type i` },
      /line 6: .*out of order/,
    ],
    [
      'there are two manifests',
      { 'b.aof.manifest': MANIFEST },
      /import \S+a.aof.manifest or \S+b.aof.manifest/,
    ],
  ]
  for (const [what, changes, message] of refused) {
    it(`fails and imports nothing if ${what}`, async () => {
      directory(changes)
      const { code, err } = await hearsay('import ~/dir')
      assert.match(err, message)
      assert.match(err, /; nothing was imported/)
      assert.deepEqual([code, map()], [1, {}])
    })
  }

  it('refuses a single file instead of the directory, unless that is allowed', async () => {
    directory()
    const { code, err } = await hearsay('import ~/dir/a.2.incr.aof')
    assert.match(err, /import the directory ~\/dir .*nothing was imported/)
    assert.equal(code, 1)
    assert.equal((await hearsay('import ~/dir/a.2.incr.aof --allow-incomplete')).code, 0)
  })

  it('rejects --from-line', async () => {
    directory()
    const { code, err } = await hearsay('import ~/dir --from-line 2')
    assert.match(err, /--from-line: a Redis append-only directory has no lines/)
    assert.deepEqual([code, map()], [2, {}])
  })

  it('shows its progress on a terminal', async () => {
    directory()
    assert.match((await hearsay('import ~/dir', { terminal: true })).err, /\[=+\] 100% {2}2 keys/)
  })
})
