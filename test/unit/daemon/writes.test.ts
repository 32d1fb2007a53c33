/** What writes of clients do to the map, and what they answer. The store is in memory. */
import assert from 'node:assert/strict'
import { mock } from 'node:test'
import type { CoreRequest } from '../../../src/core/contract/core-requests.ts'
import type { CoreDriver } from '../../../src/daemon/engine/core-driver.ts'
import { encodeToken, parseToken } from '../../../src/daemon/data/token.ts'
import { toDotView, EntryReader } from '../../../src/daemon/data/entry-reader.ts'
import { ReplicationWaiter } from '../../../src/daemon/data/replication-waiter.ts'
import { writeAll } from '../../../src/daemon/data/writes.ts'
import type { Operation, Written } from '../../../src/api/daemon.ts'
import { utf8 } from '../../harness/control.ts'
import { MUTATION_OVERHEAD_BYTES } from '../../../src/core/commits/work.ts'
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

describe('the write API:', () => {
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

  it('writes on one stream are applied in order, even after a write that takes several commits', async () => {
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
    it(`a put with the version token of an earlier put overwrites that put's value (${where})`, async () => {
      const written = await write(PUT, ...beside)
      const dot = entry()?.siblings[0]?.dot
      const token = parseToken('k', written.token).observed.map(toDotView)
      assert.deepEqual({ ...written, token }, { dot, token: [dot], superseded: 0 })
      await write({ ...PUT, token: written.token }, ...beside)
      assert.equal(entry()?.siblings.length, 1, 'the old value is still there')
    })

    it(`when a put replaces a set, the returned version token lists the removed members (${where})`, async () => {
      const added = await write(add('m'))
      const { token } = await write(PUT, ...beside)
      assert.deepEqual(parseToken('k', token).gone.map(toDotView), [added.dot])
    })

    it(`deleting one of two siblings returns a version token that covers the delete and both siblings (${where})`, async () => {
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

  it("only a batched put lists the overwritten value's dot in its version token", async () => {
    await write(PUT)
    const second = await write(PUT)
    assert.equal(second.token, entry()?.token)
    const { token } = await write(PUT, COUNT)
    assert.deepEqual(parseToken('k', token).gone.map(toDotView), [second.dot])
  })

  it('removing a set member returns a version token that identifies the change', async () => {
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

  it('a hash field can be overwritten, given a concurrent value, and deleted', async () => {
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

  it('the concurrent values of a hash field are listed newest first', async () => {
    for (const text of ['a', 'b', 'c']) {
      await write({ ...HSET, value: utf8(text), beside: true })
      await time.pass(1_000)
    }
    const { siblings } = views.getHashField(driver.map, 'k', 'f', Date.now())!
    assert.equal(siblings.map((one) => Buffer.from(one.value).toString()).join(''), 'cba')
  })

  it('the expiry of a key can be set and removed', async () => {
    await write(HSET, { op: 'expire', key, expiresAt: NOW + 500.5 })
    assert.equal(entry()?.siblings[0]?.expiresAt, NOW + 500)
    await write({ op: 'persist', key })
    assert.equal(entry()?.siblings[0]?.expiresAt, undefined)
  })

  it('one invalid write fails the whole batch, and the error gives the position of that write', async () => {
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

  it('a batch of 10,001 puts is accepted, but a batch of 10,001 SADDs is too large', async () => {
    const many = <T>(make: (name: string) => T): T[] =>
      Array.from({ length: 10_001 }, (_, at) => make(String(at)))
    await batch(...many((name) => ({ ...PUT, key: utf8(name) })))
    await assert.rejects(batch(...many(add)), { code: 'WRITE_TOO_LARGE' })
    assert.equal(driver.map.keys, 10_001)
  })

  it("a batched put fails with BAD_TOKEN if its token refers to another key's value", async () => {
    await write({ ...PUT, key: utf8('other') })
    const token = encodeToken('k', driver.map.siblings('other'))
    await assert.rejects(write({ ...PUT, token }, COUNT), { code: 'BAD_TOKEN' })
  })

  it('writes enter the commit queue with their size in bytes, and a batch is marked as atomic', async () => {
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

  it('a put with an expiry returns a warning after the wall clock has jumped', async () => {
    const expiring = { ...PUT, expiresAt: NOW + 2 * HOUR_MS }
    assert.ok(!('clockDoubt' in (await write(expiring))))
    time.setWallClock(NOW + HOUR_MS)
    const answers = await batch(PUT, { ...PUT, expiresAt: 0 }, expiring)
    assert.deepEqual(
      answers.map(({ clockDoubt }) => clockDoubt?.includes('moved by 3600 s')),
      [undefined, undefined, true],
    )
  })

  it('waiting for a batched write to replicate also waits for the earlier writes of the batch', async () => {
    await write(PUT)
    const [, last] = await batch({ ...PUT, key: other }, PUT, { ...DELETE, key: utf8('absent') })
    assert.deepEqual(await awaited(last!), { dots: [2, 3], gone: [1] })
  })

  it('each SADD in a batch gets its own dot, and a replication wait covers the whole batch', async () => {
    const answers = await batch(add('a'), add('b'))
    assert.deepEqual(
      answers.map(({ dot }) => dot?.counter),
      [1, 2],
    )
    assert.deepEqual(await awaited(answers[0]!), { dots: [1, 2], gone: [] })
  })

  it('when a put replaces a set, a replication wait also covers the removal of every member', async () => {
    await batch(add('a'), add('b'))
    assert.deepEqual((await awaited(await write(PUT))).gone, [1, 2])
  })

  it('a write to a hash field throws a TypeError if an argument has the wrong type', async () => {
    for (const [operation, message] of [
      [{ ...HSET, field: 'f' }, /^field must be a Uint8Array/],
      [{ op: 'hincr', key, field: 'f' }, /^field must be a Uint8Array/],
      [{ op: 'hincr', key, field, by: 1 }, /^by must be a bigint/],
    ] as const) {
      await assert.rejects(write(operation as unknown as Operation), { name: 'TypeError', message })
    }
  })
})
