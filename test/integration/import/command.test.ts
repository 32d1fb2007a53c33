/** What `hearsay import` writes, and what it tells the user. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { Readable } from 'node:stream'
import FakeTimers from '@sinonjs/fake-timers'
import { describeEachMap } from '../../harness/each-map.ts'
import { ended, useFileCommands } from '../../harness/file-commands.ts'
import { hangUp } from '../../harness/hang-up.ts'
import { printed } from '../../harness/typing.ts'

const A = { key: 'a', value: '1' }
const B = { key: 'b', value: '2' }
const LONG = 'k'.repeat(1020)
const TWO_KEYS = '2 keys, read as JSON of hearsay'

const jsonLines = (...lines: unknown[]): string =>
  lines.map((line) => `${JSON.stringify(line)}\n`).join('')

describeEachMap('hearsay import', (served) => {
  const { disk, hearsay, map, beforeWrite, replace } = useFileCommands(served)
  const file = (...lines: unknown[]): void => writeFileSync(disk.at('file'), jsonLines(...lines))

  it('writes the keys of a file, and reports the detected format', async () => {
    file(A, B)
    assert.deepEqual(await hearsay('import ~/file'), ended(0, `imported ${TWO_KEYS}`))
    assert.deepEqual(map(), { a: '1', b: '2' })
  })

  it('prepends --prefix to each key, within its database', async () => {
    writeFileSync(disk.at('file'), 'SET a 1\nSELECT 1\nSET b 2\n')
    const { out } = await hearsay('import ~/file --prefix p/ --dry-run')
    assert.match(out, /^p\/a\n\$'.+d.+p\/b'\n$/)
    file(A, B)
    await hearsay('import ~/file --prefix p/')
    assert.deepEqual(map(), { 'p/a': '1', 'p/b': '2' })
  })

  for (const content of ['', '\n# nothing', '{}', '[]', '---\n', 'key,value\n']) {
    it(`warns "has no keys" for ${content === '' ? 'an empty file' : `a file with only ${JSON.stringify(content)}`}`, async () => {
      writeFileSync(disk.at('file'), content)
      const { code, err } = await hearsay('import ~/file')
      assert.match(err, /^hearsay: warning: ~\/file has no keys\n/)
      assert.equal(code, 0)
    })
  }

  for (const [what, content] of Object.entries({
    '1 HyperLogLog': 'SET a 1\nPFADD visitors anna\n',
    '1 field with a name of more than': `SET a 1\nHSET h ${'f'.repeat(1100)} v\n`,
    '2 keys that etcd counted': '{"header":{},"kvs":[{"key":"YQ==","value":"MQ=="}],"count":3}',
  })) {
    it(`writes nothing if it cannot import ${what}…, unless that is allowed`, async () => {
      writeFileSync(disk.at('file'), content)
      const { code, err } = await hearsay('import ~/file')
      assert.match(err, RegExp(`cannot import ${what}.*--allow-incomplete.*nothing was imported`))
      assert.deepEqual([code, map()], [1, {}])
      const preview = await hearsay('import ~/file --dry-run')
      assert.deepEqual([preview.code, preview.out], [1, 'a\n'])
      const allowed = await hearsay('import ~/file --allow-incomplete')
      assert.match(allowed.err, RegExp(`left out: ${what}`))
      assert.deepEqual([allowed.code, map()], [0, { a: '1' }])
    })
  }

  it('writes nothing of a file with a JSON line that lacks values of its key', async () => {
    file(A, { ...B, siblingCount: 2 }, { key: 'c', value: '3' })
    const { code, err } = await hearsay('import ~/file')
    assert.match(err, /file:2: cannot import 1 concurrent value.*nothing was imported/)
    assert.deepEqual([code, map()], [1, {}])
  })

  it('needs no flag to leave out what has expired', async () => {
    writeFileSync(disk.at('file'), `SET a 1\nSET ${'k'.repeat(1100)} v PXAT 1000\n`)
    assert.deepEqual([(await hearsay('import ~/file')).code, map()], [0, { a: '1' }])
  })

  it('skips Consul locks, and reports that', async () => {
    const key = (Key: string, more: string) => `{"Key":"${Key}","Value":"MQ==",${more}}`
    const keys = [
      key('a', '"Flags":0,"LockIndex":1'),
      key('held', '"Flags":0,"Session":"00000000-0000-4000-8000-000000000001"'),
      key('lock', '"Flags":3304740253564472344'),
    ]
    writeFileSync(disk.at('file'), `[${keys.join(',')}]`)
    assert.match(
      (await hearsay('import ~/file --allow-incomplete')).err,
      /left out: 2 keys of a Consul lock or session/,
    )
    assert.deepEqual(map(), { a: '1' })
  })

  it('does not overwrite keys from an etcd export without values, unless told to', async () => {
    file(A)
    await hearsay('import ~/file')
    file({ header: {}, kvs: [{ key: 'YQ==', mod_revision: 1 }], count: 1 })
    assert.deepEqual([(await hearsay('import ~/file')).code, map()], [1, { a: '1' }])
    assert.deepEqual([(await hearsay('import ~/file --empty-values')).code, map()], [0, { a: '' }])
  })

  for (const flags of [
    '--encoding klingon',
    '--key a --format yaml',
    '--format xml',
    '--values',
    '--document 1 --format csv',
    '--document 0',
  ]) {
    it(`exits with a usage error for the flags "${flags}"`, async () => {
      file(A)
      assert.deepEqual([(await hearsay(`import ~/file ${flags}`)).code, map()], [2, {}])
    })
  }

  const exported: [kind: string, key: string, parts: object][] = [
    ['zset', 'k', { scores: [{ member: LONG, score: 1 }] }],
    ['list', 'k'.repeat(986), { elements: [{ value: 'v' }] }],
  ]
  for (const [kind, key, parts] of exported) {
    it(`detects with --dry-run that a ${kind} element, stored together with its key, would exceed the key size limit`, async () => {
      const line = { key, siblings: [{ kind, value: '' }], ...parts }
      writeFileSync(disk.at('file'), `${JSON.stringify(line)}\n`)
      const { code, err } = await hearsay('import --dry-run ~/file')
      assert.equal(code, 1)
      assert.match(err, /together have 10\d\d bytes/)
    })
  }

  it('accepts a key of the maximum length, and ignores an overlong key before --from-line', async () => {
    writeFileSync(disk.at('file'), `${LONG}12345=1\n${LONG}1234=2\n`)
    await hearsay('import ~/file --from-line 2')
    assert.deepEqual(map(), { [`${LONG}1234`]: '2' })
  })

  it('finds an overlong key in JSON Lines with --dry-run', async () => {
    file(A, { key: `${LONG}12345`, value: '' })
    const { code, err } = await hearsay('import ~/file --dry-run')
    assert.match(err, /file:2: the key has 1025 bytes.*before it: 1 key/)
    assert.equal(code, 1)
  })

  it('skips the lines before --from-line', async () => {
    file(A, B)
    assert.deepEqual(JSON.parse(printed(await hearsay('import ~/file --from-line 2 --json'))), {
      keys: 1,
      lines: 2,
      form: 'JSON of hearsay',
      expired: 0,
    })
    assert.deepEqual(map(), { b: '2' })
  })

  it('only prints the keys with --dry-run', async () => {
    file(A, B)
    assert.deepEqual(await hearsay('import ~/file --dry-run'), {
      ...ended(0, `would import ${TWO_KEYS}`),
      out: 'a\nb\n',
    })
    assert.deepEqual(JSON.parse(printed(await hearsay('import ~/file --dry-run --json'))), {
      keys: 2,
      lines: 2,
      form: 'JSON of hearsay',
      expired: 0,
    })
    assert.deepEqual(map(), {})
  })

  it('stops at an invalid line, and says how to resume', async () => {
    file(A, 5, B)
    const reason = '~/file:2: not a JSON object, but a number'
    assert.deepEqual(await hearsay('import ~/file --dry-run'), {
      ...ended(1, `${reason}; before it: 1 key (BAD_IMPORT_LINE)`),
      out: 'a\n',
    })
    assert.deepEqual(
      await hearsay('import ~/file'),
      ended(
        1,
        `${reason}; imported before this line: 1 key. To resume, correct the line and import again with --from-line 2 (BAD_IMPORT_LINE)`,
      ),
    )
    assert.deepEqual(map(), { a: '1' })
  })

  it('reads standard input, and names it in messages', async () => {
    const stdin = Object.getOwnPropertyDescriptor(process, 'stdin')!
    Object.defineProperty(process, 'stdin', { value: Readable.from([Buffer.from('A=1\nB\n')]) })
    try {
      assert.deepEqual(
        await hearsay('import -'),
        ended(1, 'standard input:2: not NAME=value; nothing was imported (BAD_IMPORT_LINE)'),
      )
    } finally {
      Object.defineProperty(process, 'stdin', stdin)
    }
  })

  for (const command of ['import', 'import --dry-run']) {
    it(`rejects a path that is missing or is a directory, ${command === 'import' ? 'without' : 'with'} --dry-run`, async () => {
      assert.deepEqual(
        await hearsay(`${command} ~/file`),
        ended(1, '~/file: no such file or directory (BAD_REQUEST)'),
      )
      assert.deepEqual(await hearsay(`${command} ~`), ended(1, '~: is a directory (BAD_REQUEST)'))
    })
  }

  it('checks that the daemon is reachable before it reads any input', async () => {
    const { err } = await hearsay('import ~/file', { socketPath: disk.at('nobody') })
    assert.match(err, /\(NO_DAEMON\)/)
  })

  it('shows its progress on a terminal', async () => {
    file(A, B)
    assert.match(
      (await hearsay('import ~/file', { terminal: true })).err,
      /importing \[=+\] 100% {2}2 keys.*imported 2 keys/,
    )
  })

  it('says where to resume when it is interrupted', async () => {
    file(A, B)
    beforeWrite(hangUp)
    assert.match(
      (await hearsay('import ~/file --from-line 2')).err,
      /^hearsay: interrupted; imported until then: 0 keys; to resume, import again with --from-line 2\n/,
    )
  })

  it('warns once if the clock of the daemon may be wrong', async () => {
    file(A, B)
    replace(served.map, 'writeBlock', async (operations) => ({
      outcomes: operations.map(() => true),
      clockDoubt: 'it is 1h ahead',
    }))
    assert.match(
      (await hearsay('import ~/file')).err,
      /^hearsay: warning: The clock .*it is 1h ahead.*\nhearsay: imported 2 keys.*\n$/,
    )
  })

  it('lists a set once with --dry-run, even if it spans several input lines', async () => {
    const set = { key: 's', siblings: [{ kind: 'set' }], members: [{ member: 'm' }] }
    const over = { ...set, key: 'over', siblings: [{ kind: 'set', expiresAt: Date.UTC(2020, 0) }] }
    file(set, { ...set, continued: true }, over, { ...over, continued: true })
    assert.deepEqual(await hearsay('import ~/file --dry-run'), {
      ...ended(0, 'left out: 1 expired value', 'would import 1 key, read as JSON of hearsay'),
      out: 's\n',
    })
  })

  it('says why it cannot open a file that exists', async () => {
    // Unlike a file without permissions, a socket stops root, too.
    const { err } = await hearsay(`import ${served.socketPath} --dry-run`)
    assert.match(err, /^hearsay: \S+socket: .*; nothing was imported \(BAD_REQUEST\)\n$/)
  })
})

// The command checks these limits before it sends anything.

// Daemons of its own: they take the restart of the clock for a suspend, and keep the expired keys.
describeEachMap('hearsay import of keys with a TTL', (served) => {
  const { disk, hearsay, map } = useFileCommands(served)

  it('skips and reports values whose expiry time has been reached', async () => {
    // The daemon would report a jump of its clock, so the clock stops at the real time.
    const now = Date.now()
    writeFileSync(
      disk.at('file'),
      jsonLines({ ...A, expiresAt: now }, { ...B, expiresAt: now + 1, siblingCount: 3 }),
    )
    const clock = FakeTimers.install({ now, toFake: ['Date'] })
    try {
      assert.equal((await hearsay('import ~/file --dry-run')).out, 'b\n')
      assert.deepEqual(
        await hearsay('import ~/file --allow-incomplete'),
        ended(
          0,
          'left out: 2 concurrent values, which "list" does not write; 1 expired value',
          'imported 1 key, read as JSON of hearsay',
        ),
      )
      assert.deepEqual(map(), { b: '2' })
      clock.tick(1)
      assert.deepEqual(map(), {})
    } finally {
      clock.uninstall()
    }
  })
})
