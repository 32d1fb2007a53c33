/** What watchers buffer for their readers, and which cursors they send. */
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'

import { toBinaryString } from '../../../src/core/dots/bytes.ts'
import type { WatchPosition } from '../../../src/core/map/change-log/missed-changes.ts'
import { rangeBoundAtTime } from '../../../src/core/items/range-bound.ts'
import { Watchers } from '../../../src/daemon/data/watchers.ts'
import type { OrderState, WatchEvent } from '../../../src/api/daemon.ts'
import { DATABASES_PREFIX } from '../../../src/core/data-types/keys/databases.ts'
import { soon } from '../../harness/turns.ts'

/** A map in which commit number N leads to state N. Its log begins with `logFrom`. */
class Numbered {
  readonly commits: string[][] = []
  logFrom = 0
  order: OrderState = 'kept'
  heldBytesMax = Infinity
  /** How many commits the log gives at a time. */
  logStep = Infinity
  readonly deleted = new Set<string>()
  readonly watchers: Watchers

  constructor(watchKeys: number) {
    this.watchers = new Watchers(
      { watchKeys, watchersMax: 2 },
      {
        epoch: new Uint8Array(8),
        read: (key) =>
          this.deleted.has(key) ? undefined : { key: Buffer.from(key), siblings: [], token: '' },
        order: () => this.order,
        heldBytesMax: () => this.heldBytesMax,
        position: () => this.position(),
        missedSince: ({ state }) => {
          if (Number(state) < this.logFrom) return undefined
          const end = Math.min(Number(state) + this.logStep, this.commits.length)
          const keys = new Set(this.commits.slice(Number(state), end).flat())
          return { keys, position: this.position(end), isAll: end === this.commits.length }
        },
        keysFrom: (from) =>
          [...new Set(this.commits.flat())]
            .filter((key) => key >= from)
            .sort((a, b) => (a < b ? -1 : 1))
            .values(),
      },
    )
  }

  position(state = this.commits.length): WatchPosition {
    return { state: String(state).padStart(8, '0'), expiredBefore: rangeBoundAtTime(1, 1) }
  }

  commit(...keys: string[]): void {
    this.commits.push(keys)
    this.watchers.notify(keys, this.position())
  }

  watch(prefix: string, after?: string, checkpoints = false): () => Promise<string> {
    const events = this.watchers.watch(prefix, new AbortController().signal, after, { checkpoints })
    const iterator = events[Symbol.asyncIterator]()
    return async () => textOf((await iterator.next()).value as WatchEvent)
  }
}

/** The key or the notice, and the number of the state that the cursor names. */
function textOf({ key, entry, notice, order, cursor }: WatchEvent): string {
  const state = cursor && Number(Buffer.from(cursor, 'base64url').subarray(0, 8).toString())
  const change = entry === undefined ? `no ${toBinaryString(key)}` : toBinaryString(key)
  return `${order ?? notice ?? change} ${state ?? '-'}`
}

const cursorOf = (state: number): string =>
  Buffer.concat([Buffer.from(String(state).padStart(8, '0')), Buffer.alloc(6)]).toString(
    'base64url',
  )

describe('watch streams', () => {
  it('never send a cursor that is ahead of an undelivered change', async () => {
    const map = new Numbered(10)
    const next = map.watch('')
    map.commit('a', 'b')
    map.commit('c')
    map.commit('a')
    assert.deepEqual([await next(), await next(), await next()], ['b 0', 'c 0', 'a 3'])
  })

  /** The next events, without their cursors. */
  async function take(next: () => Promise<string>, count: number): Promise<string> {
    const texts: string[] = []
    while (texts.length < count) texts.push((await next()).replace(/ \S+$/, ''))
    return texts.join(', ')
  }

  it('send a twice-written key once, in the order of its last write, also when replaying the change log', async () => {
    const map = new Numbered(10)
    map.logStep = 1
    const live = map.watch('')
    for (const key of ['v1', 'pointer', 'v2', 'pointer']) map.commit(key)
    assert.equal(await take(live, 3), 'v1, v2, pointer')
    assert.equal(
      await take(map.watch('', cursorOf(0), true), 5),
      'v1, v2, pointer, caught-up, kept',
    )
  })

  for (const [what, heldBytesMax, expected] of [
    [
      'send a consistent snapshot of the changed values, then a checkpoint (end-of-snapshot marker)',
      Infinity,
      'b, kept, no a, no b, kept',
    ],
    [
      'omit the checkpoint after a batch if its keys changed again during delivery',
      0,
      'no b, no a, no b, kept',
    ],
  ] as const) {
    it(what, async () => {
      const map = Object.assign(new Numbered(10), { heldBytesMax })
      const next = map.watch('', undefined, true)
      map.commit('a', 'b')
      assert.equal(await take(next, 1), 'a')
      map.deleted.add('a').add('b')
      map.commit('a', 'b')
      assert.equal(await take(next, expected.split(',').length), expected)
    })
  }

  it('tell the client in each checkpoint whether the replica is currently applying writes in causal order', async () => {
    const map = new Numbered(10)
    map.order = 'catching-up'
    const next = map.watch('', undefined, true)
    assert.equal(await next(), 'catching-up 0')
    const later = next()
    assert.equal(await soon(later), 'waits')
    map.order = 'kept'
    assert.equal(await later, 'kept 0')
  })

  it('send a progress cursor after every 1,024 changes to unwatched keys, only to clients that asked for cursors', async () => {
    const map = new Numbered(10)
    const plain = map.watch('nothing')()
    const next = map.watch('mine', 'now')
    assert.equal(await next(), 'caught-up 0')
    map.commit('mine')
    assert.equal(await next(), 'mine 1')
    for (const state of [1_025, 2_049]) {
      const later = next()
      for (let i = 0; i < 1_023; i++) map.commit('other')
      assert.equal(await soon(later), 'waits')
      map.commit('other')
      assert.equal(await soon(later), `caught-up ${state}`)
    }
    assert.equal(await soon(plain), 'waits')
  })

  it('use only one buffer slot for a key that changes repeatedly', async () => {
    const map = new Numbered(2)
    const next = map.watch('')
    map.deleted.add('b')
    for (const key of ['a', 'b', 'b']) map.commit(key)
    assert.deepEqual([await next(), await next()], ['a 1', 'no b 3'])
  })

  it('wake a waiting client with an event or an error when one commit overflows the buffer', async () => {
    const map = new Numbered(2)
    const next = map.watch('', 'now')
    await next()
    const [follows, plain] = [next(), map.watch('')()]
    map.commit('a', 'b', 'c', 'd')
    await assert.rejects(soon(plain), { code: 'WATCH_OVERFLOW', message: /more than 2 keys/ })
    assert.equal(await soon(follows), 'a 0')
  })

  it('read the change log in steps, and yield to the event loop in between', async () => {
    const map = new Numbered(10)
    map.logStep = 1
    for (const key of ['a/old', 'a/1', 'b', 'a/2']) map.commit(key)
    const next = map.watch('a/', cursorOf(1))
    let hasWorked = false
    setImmediate(() => (hasWorked = true))
    assert.equal(await next(), 'a/1 3')
    assert.ok(hasWorked)
    // It keeps its place.
    map.watchers.onMapReloaded()
    assert.deepEqual([await next(), await next()], ['a/2 4', 'caught-up 4'])
  })

  it('send the whole map, without deleted keys, for an invalid cursor', async () => {
    const map = new Numbered(10)
    map.commit('a', 'b')
    map.deleted.add('a')
    const next = map.watch('', 'nonsense')
    assert.deepEqual([await next(), await next(), await next()], ['anew -', 'b -', 'caught-up 1'])
  })

  it('send keys of other Redis databases only to clients that ask for them', async () => {
    const map = new Numbered(10)
    const [all, database] = [map.watch(''), map.watch(DATABASES_PREFIX)]
    map.commit(`${DATABASES_PREFIX}1k`, 'k')
    assert.deepEqual(
      [await soon(all()), await soon(database())],
      ['k 1', `${DATABASES_PREFIX}1k 1`],
    )
  })

  it('let a slow client with a cursor catch up from the change log, and fail one without a cursor with WATCH_OVERFLOW', async () => {
    const map = new Numbered(2)
    const follows = map.watch('', 'now')
    const other = map.watch('')
    assert.equal(await follows(), 'caught-up 0')
    map.commit('a')
    assert.deepEqual([await follows(), await other()], ['a 1', 'a 1'])
    for (const key of ['b', 'c', 'd', 'e']) map.commit(key)
    const told = [await follows(), await follows(), await follows(), await follows()]
    assert.deepEqual(told, ['b 1', 'c 1', 'd 1', 'e 5'])
    assert.equal(await follows(), 'caught-up 5')
    await assert.rejects(other(), { code: 'WATCH_OVERFLOW' })
  })

  it("send the whole map and concurrent changes if the client's cursor is older than the change log", async () => {
    const map = new Numbered(10)
    map.commit('a/1', 'a/2', 'b')
    map.commit('a/3')
    map.logFrom = 2
    const next = map.watch('a/', cursorOf(1))
    assert.deepEqual([await next(), await next()], ['anew -', 'a/1 -'])
    map.commit('a/1')
    const rest = [await next(), await next(), await next(), await next()]
    assert.deepEqual(rest, ['a/2 -', 'a/3 -', 'a/1 3', 'caught-up 3'])
  })

  it('send each key under the watched prefix exactly once, and no other key, when resending a large map', async () => {
    const map = new Numbered(10)
    const keys = Array.from({ length: 1_000 }, (_, i) => `a/${1_000 + i}`)
    map.commit('a', ...keys, 'b')
    map.logFrom = 1
    const next = map.watch('a/', cursorOf(0))
    assert.equal(await next(), 'anew -')
    const told: string[] = []
    for (let text = await next(); !text.startsWith('caught-up'); text = await next()) {
      told.push(text.split(' ')[0]!)
    }
    assert.deepEqual(told, keys)
  })

  it('resume with the undelivered changes after the map is reloaded from the store', async () => {
    const map = new Numbered(10)
    const next = map.watch('')
    map.commit('a')
    assert.equal(await next(), 'a 1')
    const later = next()
    // The store had more than what was told.
    map.commits.push(['b'])
    map.watchers.onMapReloaded()
    assert.equal(await later, 'b 2')
    map.commits.push(['lost'])
    map.logFrom = 3
    map.watchers.onMapReloaded()
    await assert.rejects(next(), { code: 'WATCH_OVERFLOW' }, 'nobody knows what it has missed')
  })

  it('end on abort, on iterator return and on shutdown, and leak no listener', async () => {
    const { watchers } = new Numbered(10)
    const begin = (signal: AbortSignal): AsyncIterator<WatchEvent> =>
      watchers.watch('', signal)[Symbol.asyncIterator]()
    const never = new AbortController().signal

    assert.equal((await begin(AbortSignal.abort()).next()).done, true)
    const end = new AbortController()
    const waiting = begin(end.signal).next()
    assert.equal(watchers.count, 1)
    end.abort()
    assert.equal((await waiting).done, true)

    const reader = begin(never)
    const change = reader.next()
    watchers.notify(['k'], { state: '1', expiredBefore: rangeBoundAtTime(1, 1) })
    assert.equal((await change).done, false)
    await reader.return?.()
    assert.deepEqual(getEventListeners(never, 'abort'), [])
    assert.equal(watchers.count, 0)

    const last = begin(never).next()
    watchers.close()
    assert.equal((await last).done, true)
    assert.equal((await begin(never).next()).done, true)
    assert.equal(watchers.count, 0)
  })

  it('are refused with OVERLOADED once the maximum number is open', () => {
    const map = new Numbered(2)
    map.watch('')
    map.watch('')
    assert.throws(() => map.watch(''), { code: 'OVERLOADED' })
  })
})
