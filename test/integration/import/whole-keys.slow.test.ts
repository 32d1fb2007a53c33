/** `import` and `restore --revive` beside clients: a key arrives whole with its TTL, or not at all. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import type { KeyRestore, Operation } from '../../../src/api/daemon.ts'
import type { RestoreDryRunReport } from '../../../src/cli/restore/dry-run.ts'
import type { Revived } from '../../../src/cli/restore/revive.ts'
import { RESTORE_PARTS_MAX } from '../../../src/control/format/limits.ts'
import { HearsayError } from '../../../src/errors.ts'
import { collect, utf8 } from '../../harness/control.ts'
import { describeEachMap, describeOneMap } from '../../harness/each-map.ts'
import type { ServedMap } from '../../harness/each-map.ts'
import { ended, useFileCommands } from '../../harness/file-commands.ts'
import { printed, steady } from '../../harness/typing.ts'
import { until } from '../../harness/waits.ts'

const REVIVE = 'restore ~/backup --revive'
const LARGE = RESTORE_PARTS_MAX + 500
const HOUR = 3_600_000
const key = utf8('k')

const numbers = (count: number): string[] =>
  Array.from({ length: count }, (_, at) => String(at).padStart(5, '0'))
const hset = (field: string, value = 'old'): Operation => {
  return { op: 'hset', key, field: utf8(field), value: utf8(value) }
}
const hashLine = (name: string, fields: string[], expiresAt?: number): object => ({
  key: name,
  siblings: [{ kind: 'hash', expiresAt }],
  fields: fields.map((field) => ({ field, value: 'old' })),
})

function useTools(served: ServedMap) {
  const commands = useFileCommands(served)
  const { disk, hearsay, replace } = commands
  const type = async (line: string): Promise<string> => printed(await hearsay(line))
  return {
    ...commands,
    type,
    shown: (name = 'k') => served.map.get(utf8(name))?.siblings[0],
    field: (name: string) =>
      served.map.kinds
        .field(key, utf8(name))
        ?.siblings.map(({ value }) => String(Buffer.from(value))),
    file: (...lines: object[]) =>
      writeFileSync(disk.at('file'), lines.map((line) => JSON.stringify(line)).join('\n')),
    /** Backs these writes up, and deletes their keys. Returns their export. */
    lose: async (writes: Operation[], backup = 'backup'): Promise<string> => {
      await served.map.writeBlock(writes)
      const exported = steady(await type('export'))
      await type(`--map ${served.map.name} backup ~/${backup} --json`)
      for (const one of served.map.scan({ limit: Infinity })) await served.map.delete(one.key)
      return exported
    },
    /** Awaits `action` once, before the first block with a write that `when` accepts. Blocks run one by one. */
    before: (when: (write: KeyRestore) => boolean, action: () => Promise<unknown>): void => {
      const write = served.map.writeBlock.bind(served.map)
      let previous: Promise<unknown> = Promise.resolve()
      let isDone = false
      replace(served.map, 'writeBlock', (operations, stream) => {
        const isDue = !isDone && operations.some((one) => one.op === 'restore' && when(one))
        isDone ||= isDue
        const written = previous.then(() => isDue && action()).then(() => write(operations, stream))
        previous = written.catch(() => undefined)
        return written
      })
    },
  }
}

const isLaterPart = ({ offset = 0 }: KeyRestore): boolean => offset > 0
const fail = () => Promise.reject(new HearsayError('STOPPING', 'it stops'))

describeEachMap('import and revive beside clients', (served) => {
  const { hearsay, map, shown, field, file, lose, before, type } = useTools(served)

  it('keeps what a client writes while a revive runs', async () => {
    const [name, visits] = [utf8('name'), utf8('visits')]
    await lose([
      { op: 'put', key: name, value: utf8('old') },
      { op: 'put', key: utf8('other'), value: utf8('old') },
      { op: 'incr', key: visits, by: 100n },
      hset('a'),
    ])
    before(
      () => true,
      () =>
        served.map.write([
          { op: 'put', key: name, value: utf8('new') },
          { op: 'incr', key: visits, by: 5n },
          hset('b', 'new'),
        ]),
    )
    assert.deepEqual(JSON.parse(await type(`${REVIVE} --json`)), {
      keys: 1,
      present: 3,
      expired: 0,
      incomplete: [
        { key: 'k', kind: 'hash', size: 1 },
        { key: 'visits', kind: 'counter', value: '100' },
      ],
    })
    assert.deepEqual(map(), { k: '', name: 'new', other: 'old', visits: '5' })
    assert.deepEqual([field('a'), field('b')], [undefined, ['new']])
  })

  it('writes nothing of keys whose TTL ends on their way, and counts them as expired', async () => {
    const expiresAt = Date.now() + 300
    await served.map.put(utf8('string'), utf8('kept'))
    file(
      hashLine('k', ['a', 'b'], expiresAt),
      { key: 'counter', kind: 'counter', value: '7', expiresAt },
      { key: 'string', value: 'v', expiresAt },
    )
    before(
      () => true,
      () => until('the TTL has ended', () => Date.now() > expiresAt),
    )
    assert.deepEqual(
      await hearsay('import ~/file'),
      ended(0, 'left out: 3 expired values', 'imported 0 keys, read as JSON of hearsay'),
    )
    assert.deepEqual(map(), { string: 'kept' })
  })

  it('finishes a large hash in the next run, and keeps what clients wrote into it', async () => {
    const fields = numbers(LARGE)
    const expiresAt = Date.now() + HOUR
    await lose([...fields.map((name) => hset(name)), { op: 'expire', key, expiresAt }])
    before(isLaterPart, fail)
    const { code, err } = await hearsay(REVIVE)
    assert.match(
      err,
      /0 keys; too large for one commit, and maybe incomplete until the next run: k /,
    )
    assert.deepEqual([code, shown()?.size, shown()?.expiresAt], [1, RESTORE_PARTS_MAX, expiresAt])
    const [first, second, last] = [fields[0]!, fields[1]!, fields.at(-1)!]
    await served.map.write([
      hset(first, 'new'),
      hset(last, 'new'),
      { op: 'hdel', key, field: utf8(second) },
    ])
    assert.match((await hearsay(REVIVE)).err, /1 key written again; 0 keys skipped/)
    assert.deepEqual([shown()?.size, shown()?.expiresAt], [LARGE - 1, expiresAt])
    assert.deepEqual([first, second, last].map(field), [['new'], undefined, ['new']])
    assert.match((await hearsay(REVIVE)).err, /0 keys written again; 1 key skipped/)
  })
})

describeEachMap('revive after clients have created the keys anew', (served) => {
  const { hearsay, map, shown, field, lose, before, type, replace } = useTools(served)
  const MERGE = `${REVIVE} --merge`
  const json = async (line: string) =>
    JSON.parse((await hearsay(`${line} --json`)).out) as Partial<Revived & RestoreDryRunReport>
  const named = async (line: string) => (await json(line)).incomplete?.map((one) => one.key)
  const deleted = async () => (await json('restore ~/backup --dry-run')).deleted?.sort()
  const incr = (name: string, by = 1n): Operation => ({ op: 'incr', key: utf8(name), by })
  const rpush = (value: string): Operation => ({ op: 'rpush', key: utf8('l'), value: utf8(value) })
  const sadd = (member: string): Operation => ({ op: 'sadd', key: utf8('s'), member: utf8(member) })
  const zadd = (member: string, score: number): Operation => {
    return { op: 'zadd', key: utf8('z'), member: utf8(member), score }
  }

  it('merges what collections lack, and keeps their elements and TTL', async () => {
    const expiresAt = Date.now() + HOUR
    const old = [hset('a'), hset('b'), sadd('a'), zadd('a', 1), zadd('b', 2)]
    await lose([...old, { op: 'expire', key, expiresAt: expiresAt + HOUR }])
    const writes = [hset('b', 'new'), hset('c', 'new'), sadd('b'), zadd('b', 7)]
    before(
      () => true,
      () => served.map.write([...writes, { op: 'expire', key, expiresAt }]),
    )
    assert.deepEqual(await json(MERGE), { keys: 3, present: 0, expired: 0 })
    assert.deepEqual(['a', 'b', 'c'].map(field), [['old'], ['new'], ['new']])
    assert.deepEqual([shown()?.expiresAt, shown('s')?.size], [expiresAt, 2])
    const exported = await type('export')
    assert.match(exported, /"member":"a","score":1\b.*"member":"b","score":7\b/)
    assert.deepEqual(await json(MERGE), { keys: 0, present: 3, expired: 0 })
    assert.equal(await type('export'), exported)
  })

  it('finishes an interrupted merge of a large hash', async () => {
    const fields = numbers(LARGE)
    await lose(fields.map((name) => hset(name)))
    await served.map.write([hset(fields.at(-1)!, 'new'), hset('own', 'new')])
    before(isLaterPart, fail)
    assert.equal((await hearsay(MERGE)).code, 1)
    assert.deepEqual(await json(MERGE), { keys: 1, present: 0, expired: 0 })
    assert.deepEqual([shown()?.size, field(fields.at(-1)!)], [LARGE + 1, ['new']])
    assert.deepEqual(await json(MERGE), { keys: 0, present: 1, expired: 0 })
    for (const name of [fields[0]!, fields.at(-2)!]) {
      await served.map.write([{ op: 'hdel', key, field: utf8(name) }])
      assert.deepEqual(await json(MERGE), { keys: 1, present: 0, expired: 0 })
    }
  })

  it('names what it cannot merge, and leaves it as it is', async () => {
    const hincr: Operation = { op: 'hincr', key, field: utf8('n') }
    const put = (name: string): Operation => ({ op: 'put', key: utf8(name), value: utf8('9') })
    await lose([incr('ctr'), put('n'), rpush('a'), sadd('a'), zadd('a', 1), hincr, hincr])
    await served.map.write([incr('ctr'), incr('n'), rpush('new'), put('s'), zadd('b', 1), hincr])
    assert.deepEqual(await deleted(), ['ctr', 'k', 'l', 'n', 's', 'z'])
    const { code, err } = await hearsay(REVIVE)
    assert.match(err, /6 keys that clients[^]*ctr \(in the backup: counter, 1\)[^]*--merge/)
    assert.equal(code, 0)
    assert.deepEqual(await named(MERGE), ['ctr', 'k', 'l', 'n', 's'])
    assert.deepEqual([map()['ctr'], map()['s'], shown('l')?.size], ['1', '9', 1])
  })

  it('names no key that was never deleted, or that it has revived', async () => {
    await served.map.writeBlock([incr('ctr', 100n), rpush('a'), rpush('b'), hset('a'), hset('b')])
    await type(`--map ${served.map.name} backup ~/backup --json`)
    await served.map.write([incr('ctr'), { op: 'hdel', key, field: utf8('a') }])
    assert.deepEqual([await named(REVIVE), await deleted()], [undefined, ['k']])
    for (const one of served.map.scan({ limit: Infinity })) await served.map.delete(one.key)
    assert.equal((await json(REVIVE)).keys, 3)
    await served.map.write([incr('ctr'), rpush('c'), hset('a', 'new')])
    assert.deepEqual([await named(REVIVE), await deleted()], [undefined, []])
  })

  it('lists no expired key in a dry run', async () => {
    await lose([hset('a'), { op: 'expire', key, expiresAt: Date.now() + HOUR }, sadd('a')])
    const now = Date.now.bind(Date)
    replace(Date, 'now', () => now() + 2 * HOUR)
    assert.deepEqual(await deleted(), ['s'])
  })

  it('refuses --merge with --overwrite, and without --revive', async () => {
    assert.match((await hearsay(`${MERGE} --overwrite`)).err, /cannot be used with/)
    assert.match((await hearsay('restore ~/backup --merge')).err, /--merge goes with --revive/)
  })
})

describeOneMap(
  'import and revive of whole keys',
  (served) => {
    const { hearsay, map, shown, file, lose, before, type, replace } = useTools(served)
    const pushes = (count: number): Operation[] =>
      numbers(count).map((value) => ({ op: 'rpush', key, value: utf8(value) }))

    it('never shows a part of a key that fits into a commit, although it has several lines', async () => {
      const fields = numbers(RESTORE_PARTS_MAX)
      const expiresAt = Date.now() + HOUR
      file({ key: 'before', value: 'v' }, hashLine('k', fields.slice(0, 10), expiresAt), {
        ...hashLine('k', fields.slice(10), expiresAt),
        continued: true,
      })
      const seen = new Set<string>()
      const stop = served.map.onChange(
        () => shown() && seen.add(`${shown()?.size} ${shown()?.expiresAt}`),
      )
      await hearsay('import ~/file').finally(stop)
      assert.deepEqual([...seen], [`${fields.length} ${expiresAt}`])
    })

    it('finishes a large list after a restart, with each element once', async () => {
      const exported = await lose(pushes(LARGE))
      before(isLaterPart, fail)
      assert.equal((await hearsay(REVIVE)).code, 1)
      await served.restart()
      assert.match((await hearsay(REVIVE)).err, /1 key written again/)
      assert.equal(steady(await type('export')), exported)
    })

    it('names a large key that a revive of another backup has left unfinished', async () => {
      await lose(pushes(1), 'other')
      await lose(pushes(LARGE))
      before(isLaterPart, fail)
      await hearsay(REVIVE)
      const { code, err } = await hearsay('restore ~/other --revive')
      assert.match(err, /left incomplete by an interrupted run with another source: k\. /)
      assert.equal(code, 1)
      await hearsay('restore ~/other --revive --overwrite')
      assert.equal(shown()?.size, 1)
      assert.match((await hearsay(REVIVE)).err, /0 keys written again; 1 key skipped/)
    })

    it('does not recreate a large key that a client deletes while it is written', async () => {
      file(hashLine('k', numbers(LARGE)))
      before(isLaterPart, () => served.map.delete(key))
      assert.deepEqual(
        await hearsay('import ~/file'),
        ended(
          0,
          'warning: k is left out: another client deleted or replaced it while it was written',
          'imported 0 keys, read as JSON of hearsay',
        ),
      )
      assert.deepEqual(map(), {})
    })

    it('does not recreate a large key whose TTL ends between its parts', async () => {
      const expiresAt = Date.now() + 200
      const part = (member: string, rest: Partial<KeyRestore>): KeyRestore => {
        const parts = [{ member: utf8(member) }]
        return {
          op: 'restore',
          key,
          kind: 'set',
          existing: 'replace',
          id: 'abcdefgh',
          expiresAt,
          parts,
          ...rest,
        }
      }
      await served.map.writeBlock([part('a', { more: true })])
      await until('the TTL has ended', () => Date.now() > expiresAt)
      const { outcomes } = await served.map.writeBlock([part('b', { offset: 1 })])
      assert.deepEqual([outcomes, map()], [['expired'], {}])
    })

    it('restores siblings that are too large for one line, with their winner', async () => {
      const values = 'abcdef'.split('').map((letter) => letter.repeat(1024 * 1024))
      file({ key: 'k', siblings: values.map((value) => ({ value })) })
      assert.equal((await hearsay('import ~/file')).code, 0)
      const letters = served.map
        .get(key)!
        .siblings.map(({ value }) => String.fromCharCode(value[0]!))
      assert.equal(letters.join(''), 'abcdef')
    })

    it('counts an expired counter or collection of a backup as one expired value', async () => {
      const expiresAt = Date.now() + HOUR
      const counter = utf8('counter')
      await lose([
        hset('a'),
        hset('b'),
        { op: 'incr', key: counter },
        ...[key, counter].map((one): Operation => ({ op: 'expire', key: one, expiresAt })),
      ])
      const now = Date.now.bind(Date)
      const ready = served.map.completeness.bind(served.map)
      replace(
        served.map,
        'completeness',
        () => (replace(Date, 'now', () => now() + 2 * HOUR), ready()),
      )
      assert.deepEqual(JSON.parse(await type(`${REVIVE} --json`)), {
        keys: 0,
        present: 0,
        expired: 2,
      })
    })
  },
  { isIsolated: true },
)

describeOneMap('a write request with whole-keys', (served) => {
  const LINE = { op: 'restore', key: 'k', kind: 'set', existing: 'keep', parts: [{ member: 'm' }] }

  for (const [wrong, message] of [
    [{ op: 'put' }, /"op" must be "restore"/],
    [{ kind: 'stream' }, /"kind" must be one of register, counter/],
    [{ existing: undefined }, /"existing" must be one of keep, replace, extend/],
    [{ parts: [] }, /"parts" must be a list of 1 to/],
    [{ parts: [{ member: 'm', expiresAt: 1 }] }, /unknown field "expiresAt"/],
    [{ parts: [{}] }, /"member" or "memberBase64" is missing/],
    [{ more: true }, /"id" must be/],
    [{ offset: -1 }, /"offset" must be/],
    [{ kind: 'counter', parts: [{ value: '1' }, { value: '2' }] }, /a counter has one part/],
    [{ kind: 'counter', parts: [{ value: 'many' }] }, /not a number/],
    [{ kind: 'register', parts: [{ value: 'v', fixed: true }] }, /"fixed" needs a TTL/],
    [{ key: '' }, /the key is empty/],
  ] as const) {
    it(`refuses ${JSON.stringify(wrong)}, and writes nothing of it`, async () => {
      const body = JSON.stringify({ ...LINE, ...wrong })
      const answer = await served.raw('POST', '/v1/write?whole-keys=true', { body })
      assert.match((JSON.parse(String(answer.body)) as { error: Error }).error.message, message)
      assert.deepEqual(await collect(await served.client.list()), [])
    })
  }
})
