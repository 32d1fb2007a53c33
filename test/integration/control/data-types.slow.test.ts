/** Counters, hashes and sets over the control socket, also when they are too large for one piece of an answer. */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { ImportRun } from '../../../src/import/import-run.ts'
import { SkipReport } from '../../../src/import/file-key.ts'
import { readKeys } from '../../../src/import/read-file.ts'
import { ControlClient } from '../../../src/control/client/client.ts'
import type { Operation } from '../../../src/api/daemon.ts'
import { collect, utf8 } from '../../harness/control.ts'
import { describeEachMap } from '../../harness/each-map.ts'

/** More than one step of a listing visits, and more bytes than one chunk of an answer has. */
const NAMES = Array.from(
  { length: 600 },
  (_, at) => `${String(at).padStart(4, '0')}${'x'.repeat(250)}`,
)

interface Exported {
  key: string
  fields?: { field: string; value: string }[]
  members?: { member: string }[]
  continued?: true
}

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString()

/** Without the long ends of their names. */
function areAll(what: string, parts: readonly { name: string; value?: string }[]): void {
  const short = (names: readonly string[]): string =>
    names.map((name) => name.slice(0, 4)).join(' ')
  assert.equal(short(parts.map(({ name }) => name)), short(NAMES), what)
  const wrong = parts.filter(({ name, value }) => value !== undefined && value !== `of ${name}`)
  assert.equal(short(wrong.map(({ name }) => name)), '', `${what} with a wrong value`)
}

describeEachMap('control API: a large hash and a large set', (world) => {
  let client: ControlClient
  const [hash, set] = [utf8('hash'), utf8('set')]

  before(async () => {
    client = new ControlClient({ socketPath: world.socketPath })
    await client.batch(
      NAMES.flatMap((name): Operation[] => [
        { op: 'hset', key: hash, field: utf8(name), value: utf8(`of ${name}`) },
        { op: 'sadd', key: set, member: utf8(name) },
      ]),
    )
  })

  it('are read completely and in order, each element once', async () => {
    const { kinds } = client
    const fields = await collect(await kinds.fields(hash))
    areAll(
      'fields',
      fields.map(({ field, value }) => ({ name: text(field), value: text(value) })),
    )
    const withAll = await collect(await kinds.fieldsWithAll(hash))
    areAll(
      'fields with all values',
      withAll.map(({ name, siblings }) => {
        return { name: text(name), value: siblings.map(({ value }) => text(value)).join(' and ') }
      }),
    )
    const { body } = await world.raw('GET', '/v1/keys/set?parts=members&all=true')
    const lines = String(body).trim().split('\n')
    areAll(
      'members of any type',
      lines.map((line) => ({ name: (JSON.parse(line) as { member: string }).member })),
    )
    const members = await collect(await kinds.members(set))
    areAll(
      'members',
      members.map((member) => ({ name: text(member) })),
    )
  })

  it('are exported completely, each element once, over several lines that are marked as continued', async () => {
    const lines = (await collect(await client.export())).map((line) => JSON.parse(line) as Exported)
    const [hashes, sets] = ['hash', 'set'].map((name) => lines.filter(({ key }) => key === name))
    const fields = hashes!.flatMap((line) => line.fields ?? [])
    areAll(
      'fields',
      fields.map(({ field, value }) => ({ name: field, value })),
    )
    const members = sets!.flatMap((line) => line.members ?? [])
    areAll(
      'members',
      members.map(({ member }) => ({ name: member })),
    )
    for (const some of [hashes!, sets!]) {
      assert.ok(some.length > 1, 'all of it in one line')
      const continued = some.map((line) => line.continued === true)
      assert.deepEqual(continued, [false, ...some.slice(1).map(() => true)])
    }
  })

  it('survive export and import, with their expiry times and concurrent values', async () => {
    const [field, expiresAt] = [utf8('f'), Date.UTC(2100, 0)]
    await client.batch([
      { op: 'hset', key: utf8('double'), field, value: utf8('1') },
      { op: 'hset', key: utf8('double'), field, value: utf8('2'), beside: true },
      { op: 'expire', key: set, expiresAt },
      { op: 'incr', key: utf8('count'), by: 5n },
    ])
    const exported = async (): Promise<string[]> => {
      const lines = await collect(await client.export())
      return lines.map((line) => line.replaceAll(/"time":\{.*?"writer":"[^"]*"/g, ''))
    }
    const before = await exported()
    const file = Buffer.from((await collect(await client.export())).join('\n'))
    for (const { key } of await collect(await client.list())) await client.delete(key)
    const { keys } = await readKeys(Readable.from([file]), new SkipReport())
    await new ImportRun(client, 'x', { lines: true, existing: 'replace' }).run(
      keys,
      () => undefined,
    )
    const after = await exported()
    const changed = after
      .filter((line, at) => line !== before[at])
      .map((line) => line.slice(0, 200))
    assert.deepEqual([changed, after.length], [[], before.length])
    const [double] = await collect(await client.kinds.fieldsWithAll(utf8('double')))
    assert.deepEqual(double?.siblings.map(({ value }) => text(value)).sort(), ['1', '2'])
    const about = await client.kinds.about(set)
    assert.equal(about.found && about.expiresAt, expiresAt)
  })

  it('report their type without their elements, and answer membership queries', async () => {
    const { kinds } = client
    const about = await Promise.all([hash, set, utf8('none')].map((key) => kinds.about(key)))
    const said = about.map((one) => (one.found ? [one.kind, one.size] : 'none'))
    assert.deepEqual(said, [['hash', 600], ['set', 600], 'none'])
    const field = await kinds.field(hash, utf8(NAMES[5]!))
    assert.equal(field.found && text(field.value), `of ${NAMES[5]}`)
    assert.equal((await kinds.field(hash, utf8('none'))).found, false)
    const has = [NAMES[5]!, 'none'].map((name) => kinds.has(set, utf8(name)))
    const found = (await Promise.all(has)).map(({ isMember }) => isMember)
    assert.deepEqual(found, [true, false])
  })
})
