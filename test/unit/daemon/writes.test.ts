/** What writes of clients do to the map, and what they answer. The store is in memory. */
import assert from 'node:assert/strict'
import { mock } from 'node:test'
import type { CoreRequest } from '../../../src/core/core-requests.ts'
import type { CoreDriver } from '../../../src/daemon/engine/core-driver.ts'
import { encodeToken, parseToken } from '../../../src/daemon/data/token.ts'
import { toDotView, EntryReader } from '../../../src/daemon/data/entry-reader.ts'
import { ReplicationWaiter } from '../../../src/daemon/data/replication-waiter.ts'
import { writeAll } from '../../../src/daemon/data/writes.ts'
import type { Operation, Written } from '../../../src/api/daemon.ts'
import { utf8 } from '../../harness/control.ts'
import { MUTATION_OVERHEAD_BYTES } from '../../../src/core/work.ts'
import { Drivers } from '../../harness/driver.ts'
import { SETTINGS } from '../../harness/fleet.ts'
import { HOUR_MS, NOW } from '../../harness/status-fixture.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'

const [key, other, field, value] = [utf8('k'), utf8('other'), utf8('f'), utf8('v')]
const PUT = { op: 'put', key, value } as const
const DELETE = { op: 'delete', key } as const
const HSET = { op: 'hset', key, field, value } as const
const COUNT = { op: 'incr', key: other } as const
const add = (member: string): Operation => ({ op: 'sadd', key, member: utf8(member) })

describe('client writes', () => {
  const drivers = new Drivers()
  const views = new EntryReader()
  let driver: CoreDriver
  afterEach(() => {
    mock.reset()
    return drivers.end()
  })
  const time = useStoppedTime()
  beforeEach(async () => (driver = await drivers.open()))

  const waits = new ReplicationWaiter({
    driver: () => driver,
    members: () => [],
    expectsPeers: () => false,
    silent: () => [],
  })
  const batch = (...operations: Operation[]) =>
    writeAll(driver, operations, { ...SETTINGS.limits, valueBytes: 100 }, waits)
  /** The answer to the first one. */
  const write = async (...operations: Operation[]) => (await batch(...operations))[0]!
  const entry = () => views.getEntry(driver.map, 'k', Date.now())
  const fieldValues = () => views.getHashField(driver.map, 'k', 'f', NOW)?.siblings.length

  it('on one stream are applied in order, even after a write that takes several commits', async () => {
    const stream = {}
    const many = (name: string): Operation[] =>
      Array.from({ length: 2_500 }, (_, at) => add(`${name}${at}`))
    await batch(...many('old'))
    const lines = [DELETE, ...many('new'), PUT, DELETE, add('a'), add('z')]
    await Promise.all(lines.map((line) => writeAll(driver, [line], SETTINGS.limits, waits, stream)))
    const members = views.listElements(driver.map, { key: 'k', kind: 'set', limit: 9 }, NOW)
    assert.deepEqual(
      members.map(({ name }) => Buffer.from(name).toString()),
      ['a', 'z'],
    )
  })

  /** The counters of the changes that peers must confirm, and of the values that they must have removed. */
  async function awaited(written: Written): Promise<{ dots: number[]; gone: number[] }> {
    const all = { dots: [] as number[], gone: [] as number[] }
    mock.method(driver, 'submitQuery', (question: CoreRequest) => {
      assert.ok(question.type === 'confirm')
      for (const part of ['dots', 'gone'] as const)
        all[part].push(...question.target[part].map(({ counter }) => counter))
      return Promise.resolve({ peers: ['b'] })
    })
    await waits.confirm(key, written, { peers: 1, timeoutMs: 1 })
    return all
  }

  for (const [where, beside] of [
    ['unbatched', []],
    ['batched', [COUNT]],
  ] as const) {
    it(`return a version token that lets a later put overwrite the value written by the first (${where} puts)`, async () => {
      const written = await write(PUT, ...beside)
      const dot = entry()?.siblings[0]?.dot
      const token = parseToken('k', written.token).observed.map(toDotView)
      assert.deepEqual({ ...written, token }, { dot, token: [dot], superseded: 0 })
      await write({ ...PUT, token: written.token }, ...beside)
      assert.equal(entry()?.siblings.length, 1, 'the old value is still there')
    })

    it(`that overwrite a set with a string record the removed set members in the returned version token (${where} put)`, async () => {
      const added = await write(add('m'))
      const { token } = await write(PUT, ...beside)
      assert.deepEqual(parseToken('k', token).gone.map(toDotView), [added.dot])
    })

    it(`that delete one of two concurrent values return a version token covering the delete and both values (${where} delete)`, async () => {
      const { token } = await write(DELETE)
      const first = await write(PUT)
      const second = await write({ ...PUT, token })
      const deleted = await write({ ...DELETE, token: first.token }, ...beside)
      const { made, gone, observed } = parseToken('k', deleted.token)
      assert.deepEqual(
        [made, gone, observed].map((dots) => dots.map(toDotView)),
        [[deleted.dot], [first.dot], [second.dot]],
      )
    })
  }

  it('record the overwritten value in the returned version token for a batched put, but not for an unbatched put', async () => {
    await write(PUT)
    const second = await write(PUT)
    assert.equal(second.token, entry()?.token)
    const { token } = await write(PUT, COUNT)
    assert.deepEqual(parseToken('k', token).gone.map(toDotView), [second.dot])
  })

  it('return a version token that identifies the change when a set member is removed', async () => {
    const added = await write(add('m'))
    const remove = { op: 'srem', key, member: utf8('m') } as const
    const { dot, token, ...rest } = await write(remove)
    const { made, gone } = parseToken('k', token)
    assert.deepEqual(
      [made.map(toDotView), gone.map(toDotView), rest],
      [[dot], [added.dot], { superseded: 1 }],
    )
    assert.deepEqual(Object.keys(await write(remove)), ['token', 'superseded'], 'nothing was there')
  })

  it('can replace the value of a hash field, add a concurrent value to it, and delete it', async () => {
    for (const [operation, values] of [
      [HSET, 1],
      [{ ...HSET, beside: true }, 2],
      [HSET, 1],
      [{ op: 'hdel', key, field }, undefined],
    ] as const) {
      await write(operation)
      assert.equal(fieldValues(), values, JSON.stringify(operation))
    }
  })

  it('leave the concurrent values of a hash field ordered newest first', async () => {
    for (const text of ['a', 'b', 'c']) {
      await write({ ...HSET, value: utf8(text), beside: true })
      await time.pass(1_000)
    }
    const { siblings } = views.getHashField(driver.map, 'k', 'f', Date.now())!
    assert.equal(siblings.map((one) => Buffer.from(one.value).toString()).join(''), 'cba')
  })

  it('can set and remove the expiry of a key', async () => {
    await write(HSET, { op: 'expire', key, expiresAt: NOW + 500.5 })
    assert.equal(entry()?.siblings[0]?.expiresAt, NOW + 500)
    await write({ op: 'persist', key })
    assert.equal(entry()?.siblings[0]?.expiresAt, undefined)
  })

  it('in a batch are all rejected if one is invalid, and the error gives its position', async () => {
    const nameless = { op: 'incr', key: utf8('') } as const
    await assert.rejects(write(PUT, nameless, COUNT), {
      code: 'EMPTY_KEY',
      message: /^write 2 of 3: /,
    })
    await assert.rejects(write({ ...PUT, value: new Uint8Array(101) }, COUNT), {
      code: 'VALUE_TOO_LARGE',
      message: /^write 1 of 2: /,
    })
    await assert.rejects(write(nameless), { code: 'EMPTY_KEY', message: /^(?!write 1)/ })
    assert.equal(driver.dotCount, 0, 'a part was written')
  })

  it('in a batch may exceed 10,000 puts, but not 10,000 set additions', async () => {
    const many = <T>(make: (name: string) => T): T[] =>
      Array.from({ length: 10_001 }, (_, at) => make(String(at)))
    await batch(...many((name) => ({ ...PUT, key: utf8(name) })))
    await assert.rejects(batch(...many(add)), { code: 'WRITE_TOO_LARGE' })
    assert.equal(driver.map.keys, 10_001)
  })

  it('are rejected with BAD_TOKEN if the token refers to a value of another key, also in a batch', async () => {
    await write({ ...PUT, key: utf8('other') })
    const token = encodeToken('k', driver.map.siblings('other'))
    await assert.rejects(write({ ...PUT, token }, COUNT), { code: 'BAD_TOKEN' })
  })

  it('are submitted to the commit queue with their size in bytes, and a batch is marked as atomic', async () => {
    const command = mock.method(driver, 'submitCommand')
    await write(HSET, { op: 'sadd', key: utf8('a set'), member: utf8('four') })
    await write(COUNT)
    assert.deepEqual(
      command.mock.calls.map(({ arguments: [, request] }) => [request?.bytes, request?.isWhole]),
      [
        [12 + MUTATION_OVERHEAD_BYTES, true],
        [5, false],
      ],
    )
  })

  it('with an expiry return a warning after the wall clock has jumped', async () => {
    const expiring = { ...PUT, expiresAt: NOW + 2 * HOUR_MS }
    assert.ok(!('clockDoubt' in (await write(expiring))))
    time.setWallClock(NOW + HOUR_MS)
    const answers = await batch(PUT, { ...PUT, expiresAt: 0 }, expiring)
    assert.deepEqual(
      answers.map(({ clockDoubt }) => clockDoubt?.includes('moved by 3600 s')),
      [undefined, undefined, true],
    )
  })

  it('in a batch replicate as a unit: waiting for the last effective write also waits for the earlier writes', async () => {
    await write(PUT)
    const [, last] = await batch({ ...PUT, key: other }, PUT, { ...DELETE, key: utf8('absent') })
    assert.deepEqual(await awaited(last!), { dots: [2, 3], gone: [1] })
  })

  it('that add set members in one batch each get their own dot, and a replication wait covers the whole batch', async () => {
    const answers = await batch(add('a'), add('b'))
    assert.deepEqual(
      answers.map(({ dot }) => dot?.counter),
      [1, 2],
    )
    assert.deepEqual(await awaited(answers[0]!), { dots: [1, 2], gone: [] })
  })

  it('that overwrite a set count as replicated only once the removals of all set members have replicated', async () => {
    await batch(add('a'), add('b'))
    assert.deepEqual((await awaited(await write(PUT))).gone, [1, 2])
  })

  it('to hash fields throw a TypeError if an argument has the wrong type', async () => {
    for (const [operation, message] of [
      [{ ...HSET, field: 'f' }, /^field must be a Uint8Array/],
      [{ op: 'hincr', key, field: 'f' }, /^field must be a Uint8Array/],
      [{ op: 'hincr', key, field, by: 1 }, /^by must be a bigint/],
    ] as const) {
      await assert.rejects(write(operation as unknown as Operation), { name: 'TypeError', message })
    }
  })
})
