/** What writes of clients do to the map, and what they answer. The store is in memory. */
import assert from 'node:assert/strict'
import { mock } from 'node:test'
import type { Question } from '../../../src/core/asking.ts'
import type { CoreDriver } from '../../../src/daemon/engine/core-driver.ts'
import { encodeToken, readToken } from '../../../src/daemon/data/token.ts'
import { dotView, Views } from '../../../src/daemon/data/views.ts'
import { Waits } from '../../../src/daemon/data/waits.ts'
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

describe('writes of clients', () => {
  const drivers = new Drivers()
  const views = new Views()
  let driver: CoreDriver
  afterEach(() => {
    mock.reset()
    return drivers.end()
  })
  const time = useStoppedTime()
  beforeEach(async () => (driver = await drivers.open()))

  const waits = new Waits({
    driver: () => driver,
    members: () => [],
    expectsPeers: () => false,
    silent: () => [],
  })
  const batch = (...operations: Operation[]) =>
    writeAll(driver, operations, { ...SETTINGS.limits, valueBytes: 100 }, waits)
  /** The answer to the first one. */
  const write = async (...operations: Operation[]) => (await batch(...operations))[0]!
  const entry = () => views.get(driver.map, 'k', Date.now())
  const fieldValues = () => views.field(driver.map, 'k', 'f', NOW)?.siblings.length

  it('of one stream apply in their order, also after one that takes several commits', async () => {
    const stream = {}
    const many = (name: string): Operation[] =>
      Array.from({ length: 2_500 }, (_, at) => add(`${name}${at}`))
    await batch(...many('old'))
    const lines = [DELETE, ...many('new'), PUT, DELETE, add('a'), add('z')]
    await Promise.all(lines.map((line) => writeAll(driver, [line], SETTINGS.limits, waits, stream)))
    const members = views.parts(driver.map, { key: 'k', kind: 'set', limit: 9 }, NOW)
    assert.deepEqual(
      members.map(({ name }) => Buffer.from(name).toString()),
      ['a', 'z'],
    )
  })

  /** The counters of the changes that peers must confirm, and of the values that they must have removed. */
  async function awaited(written: Written): Promise<{ dots: number[]; gone: number[] }> {
    const all = { dots: [] as number[], gone: [] as number[] }
    mock.method(driver, 'ask', (question: Question) => {
      assert.ok(question.type === 'confirm')
      for (const part of ['dots', 'gone'] as const)
        all[part].push(...question.target[part].map(({ counter }) => counter))
      return Promise.resolve({ peers: ['b'] })
    })
    await waits.confirm(key, written, { peers: 1, timeoutMs: 1 })
    return all
  }

  for (const [where, beside] of [
    ['alone', []],
    ['beside a counter', [COUNT]],
  ] as const) {
    it(`answer a put ${where} with a token that replaces its value`, async () => {
      const written = await write(PUT, ...beside)
      const dot = entry()?.siblings[0]?.dot
      const token = readToken('k', written.token).observed.map(dotView)
      assert.deepEqual({ ...written, token }, { dot, token: [dot], superseded: 0 })
      await write({ ...PUT, token: written.token }, ...beside)
      assert.equal(entry()?.siblings.length, 1, 'the old value is still there')
    })

    it(`answer a put over a set ${where} with a token that also names what it removed`, async () => {
      const added = await write(add('m'))
      const { token } = await write(PUT, ...beside)
      assert.deepEqual(readToken('k', token).gone.map(dotView), [added.dot])
    })

    it(`answer a delete ${where} with a token that names it, what it removed and what is left`, async () => {
      const { token } = await write(DELETE)
      const first = await write(PUT)
      const second = await write({ ...PUT, token })
      const deleted = await write({ ...DELETE, token: first.token }, ...beside)
      const { made, gone, observed } = readToken('k', deleted.token)
      assert.deepEqual(
        [made, gone, observed].map((dots) => dots.map(dotView)),
        [[deleted.dot], [first.dot], [second.dot]],
      )
    })
  }

  it('answer a plain put with the token of a read, and one beside a counter with what it replaced', async () => {
    await write(PUT)
    const second = await write(PUT)
    assert.equal(second.token, entry()?.token)
    const { token } = await write(PUT, COUNT)
    assert.deepEqual(readToken('k', token).gone.map(dotView), [second.dot])
  })

  it('answer a change of a set with a token that names it', async () => {
    const added = await write(add('m'))
    const remove = { op: 'srem', key, member: utf8('m') } as const
    const { dot, token, ...rest } = await write(remove)
    const { made, gone } = readToken('k', token)
    assert.deepEqual(
      [made.map(dotView), gone.map(dotView), rest],
      [[dot], [added.dot], { superseded: 1 }],
    )
    assert.deepEqual(Object.keys(await write(remove)), ['token', 'superseded'], 'nothing was there')
  })

  it('set, add to and remove the values of a field', async () => {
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

  it('show the newest value of a field before the siblings that it has kept', async () => {
    for (const text of ['a', 'b', 'c']) {
      await write({ ...HSET, value: utf8(text), beside: true })
      await time.pass(1_000)
    }
    const { siblings } = views.field(driver.map, 'k', 'f', Date.now())!
    assert.equal(siblings.map((one) => Buffer.from(one.value).toString()).join(''), 'cba')
  })

  it('give a key an expiry, and take it away', async () => {
    await write(HSET, { op: 'expire', key, expiresAt: NOW + 500.5 })
    assert.equal(entry()?.siblings[0]?.expiresAt, NOW + 500)
    await write({ op: 'persist', key })
    assert.equal(entry()?.siblings[0]?.expiresAt, undefined)
  })

  it('are refused together, with the number of the wrong one', async () => {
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

  it('may be any number of puts and deletes at once, but only so many other changes', async () => {
    const many = <T>(make: (name: string) => T): T[] =>
      Array.from({ length: 10_001 }, (_, at) => make(String(at)))
    await batch(...many((name) => ({ ...PUT, key: utf8(name) })))
    await assert.rejects(batch(...many(add)), { code: 'WRITE_TOO_LARGE' })
    assert.equal(driver.map.keys, 10_001)
  })

  it('refuse a token with a value of another key, whatever else is written', async () => {
    await write({ ...PUT, key: utf8('other') })
    const token = encodeToken('k', driver.map.siblings('other'))
    await assert.rejects(write({ ...PUT, token }, COUNT), { code: 'BAD_TOKEN' })
  })

  it('count with all their bytes in the queue, and only one alone may take several commits', async () => {
    const command = mock.method(driver, 'command')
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

  it('warn of a clock that was set, if they have an expiry', async () => {
    const expiring = { ...PUT, expiresAt: NOW + 2 * HOUR_MS }
    assert.ok(!('clockDoubt' in (await write(expiring))))
    time.setWallClock(NOW + HOUR_MS)
    const answers = await batch(PUT, { ...PUT, expiresAt: 0 }, expiring)
    assert.deepEqual(
      answers.map(({ clockDoubt }) => clockDoubt?.includes('moved by 3600 s')),
      [undefined, undefined, true],
    )
  })

  it('are confirmed together, by the last one that changed something', async () => {
    await write(PUT)
    const [, last] = await batch({ ...PUT, key: other }, PUT, { ...DELETE, key: utf8('absent') })
    assert.deepEqual(await awaited(last!), { dots: [2, 3], gone: [1] })
  })

  it('to a set are confirmed together, and each has its own dot', async () => {
    const answers = await batch(add('a'), add('b'))
    assert.deepEqual(
      answers.map(({ dot }) => dot?.counter),
      [1, 2],
    )
    assert.deepEqual(await awaited(answers[0]!), { dots: [1, 2], gone: [] })
  })

  it('that replace a set are confirmed when all members are gone', async () => {
    await batch(add('a'), add('b'))
    assert.deepEqual((await awaited(await write(PUT))).gone, [1, 2])
  })

  it('to counters and hashes are refused with a wrong type', async () => {
    for (const [operation, message] of [
      [{ ...HSET, field: 'f' }, /^field must be a Uint8Array/],
      [{ op: 'hincr', key, field: 'f' }, /^field must be a Uint8Array/],
      [{ op: 'hincr', key, field, by: 1 }, /^by must be a bigint/],
    ] as const) {
      await assert.rejects(write(operation as unknown as Operation), { name: 'TypeError', message })
    }
  })
})
