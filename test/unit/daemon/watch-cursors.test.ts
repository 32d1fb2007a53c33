/** Watches that resume from their last cursor, across restarts and crashes, converge to the map. */
import assert from 'node:assert/strict'
import { setImmediate } from 'node:timers/promises'
import { toBinaryString } from '../../../src/core/dots/bytes.ts'
import { storedKeysFrom } from '../../../src/core/data-types/keys/user-keys.ts'
import { Watchers } from '../../../src/daemon/data/watchers.ts'
import type { WatchEvent } from '../../../src/api/daemon.ts'
import { EntryReader } from '../../../src/daemon/data/entry-reader.ts'
import { rangeBoundAtTime } from '../../../src/core/items/range-bound.ts'
import { decodeCursor, encodeCursor } from '../../../src/daemon/data/watch-cursor.ts'
import { binary, SimCluster, SETTINGS } from '../../harness/fleet.ts'
import type { SimNode } from '../../harness/fleet.ts'
import { Seeded } from '../../harness/seeded.ts'

const EPOCH = new Uint8Array(8).fill(7)
const SEEDS = 20
const STEPS = 60
const KEYS = ['a/1', 'a/2', 'a/3', 'b/1', 'b/2', 'c'].map(binary)

/** A node with watchers, as a daemon has them. */
class Watched {
  readonly fleet: SimCluster
  readonly node: SimNode
  readonly #views = new EntryReader()
  watchers!: Watchers
  /** Whether the next start is in the same process, which reads its store again. */
  isReread = false

  constructor(fleet: SimCluster, node: SimNode, watchKeys: number) {
    this.fleet = fleet
    this.node = node
    fleet.observers.push({
      started: (started) => {
        if (started !== node) return
        if (this.isReread) return this.watchers.onMapReloaded()
        this.watchers = new Watchers(
          { watchKeys, watchersMax: 10 },
          {
            epoch: EPOCH,
            order: () => node.live.replica.watermarks.verdict,
            heldBytesMax: () => 4_000,
            read: (key) => this.#views.getEntry(node.live.replica, key, fleet.now(node).wall),
            position: () => node.live.watchPosition,
            missedSince: (position) => node.live.missedSince(position),
            keysFrom: (key) => storedKeysFrom(node.live.replica, key),
          },
        )
      },
      after: (changed, _event, effects) => {
        if (changed !== node) return
        for (const effect of effects) {
          if (effect.type === 'changed') this.watchers.notify(effect.keys, effect.position)
        }
      },
    })
  }

  map(prefix: string): Map<string, string> {
    const entries = this.#views.scan(
      this.node.live.replica,
      { prefix: Buffer.from(prefix), limit: Infinity },
      this.fleet.now(this.node).wall,
    )
    return new Map(Array.from(entries, ({ key, token }) => [toBinaryString(key), token]))
  }
}

async function turns(count: number): Promise<undefined> {
  for (let turn = 0; turn < count; turn++) await setImmediate()
}

/** Applies what it hears to its own map. */
class Reader {
  readonly map = new Map<string, string>()
  readonly prefix: string
  cursor = ''
  anew = 0
  told = 0
  /** Keys that existed when sending of the whole map began, and that have not been sent yet. */
  #unheard: Set<string> | undefined
  #events: AsyncIterator<WatchEvent> | undefined
  #abort = new AbortController()
  #next: Promise<IteratorResult<WatchEvent>> | undefined

  constructor(prefix: string) {
    this.prefix = prefix
  }

  get isWatching(): boolean {
    return this.#events !== undefined
  }

  begin(watchers: Watchers): void {
    this.#abort = new AbortController()
    const events = watchers.watch(binary(this.prefix), this.#abort.signal, this.cursor)
    this.#events = events[Symbol.asyncIterator]()
  }

  end(): void {
    this.#abort.abort()
    this.#events = undefined
    this.#next = undefined
    this.#unheard = undefined
  }

  /** Takes at most this many events. Returns false if there was none for a while. */
  async read(most: number): Promise<boolean> {
    for (let taken = 0; taken < most; taken++) {
      this.#next ??= this.#events!.next()
      const event = await Promise.race([this.#next, turns(20)])
      if (event === undefined) return false
      this.#next = undefined
      this.#apply(event.value as WatchEvent)
    }
    return true
  }

  #apply({ key: bytes, entry, cursor, notice }: WatchEvent): void {
    const key = toBinaryString(bytes)
    if (cursor !== undefined) this.cursor = cursor
    if (notice === 'anew') {
      this.anew++
      this.cursor = ''
      this.#unheard = new Set(this.map.keys())
    } else if (notice === 'caught-up') {
      for (const gone of this.#unheard ?? []) this.map.delete(gone)
      this.#unheard = undefined
    } else {
      this.told++
      this.#unheard?.delete(key)
      if (entry === undefined) this.map.delete(key)
      else this.map.set(key, entry.token)
    }
  }
}

async function run(seed: number): Promise<{ anew: number }> {
  const random = new Seeded(seed, 'steps')
  const settings = {
    ...SETTINGS,
    expiry: { skew: 1_000, grace: 1_000, purgeInterval: 2_000 },
  }
  const fleet = new SimCluster({ seed, nodes: 2, settings, faults: { commitTime: [0, 50] } })
  const [node, other] = fleet.nodes as [SimNode, SimNode]
  const watched = new Watched(fleet, node, random.int(1, 4))
  fleet.startAll()
  const readers = ['', 'a/'].map((prefix) => new Reader(prefix))
  const write = (at: SimNode): void => {
    if (at.engine === undefined) return
    const mutations = random.some(KEYS, random.int(1, 4)).map((key) =>
      random.chance(0.3)
        ? { op: 'delete' as const, key }
        : {
            op: 'put' as const,
            key,
            value: random.bytes(2),
            expiry: random.chance(0.4) ? Math.floor(fleet.now(at).wall) + random.int(1, 9_000) : 0,
          },
    )
    fleet.write(at, mutations)
  }
  let image = node.disk.image()
  for (let step = 0; step < STEPS; step++) {
    const draw = random.float()
    if (draw < 0.45) write(random.pick([node, other]))
    else if (draw < 0.55) for (const reader of readers) reader.end()
    else if (draw < 0.65) {
      watched.isReread = random.chance(0.3)
      if (!watched.isReread) for (const reader of readers) reader.end()
      fleet.crash(node)
      const disk = random.pick(['put back', 'copied', 'kept', 'kept'])
      if (disk === 'put back') fleet.replaceDisk(node, image)
      if (disk === 'copied') image = node.disk.image()
      fleet.pass(random.int(0, 5_000))
      fleet.start(node)
      if (random.chance(0.7)) fleet.connect(node, other)
    } else if (draw < 0.7) node.wallAhead = random.pick([0, 0, 4_000, -4_000])
    fleet.pass(random.pick([0, 5, 100, 3_000]))
    for (const reader of readers) {
      if (!reader.isWatching && random.chance(0.5)) reader.begin(watched.watchers)
      if (reader.isWatching && random.chance(0.6)) await reader.read(random.int(1, 6))
    }
  }
  fleet.pass(100)
  for (const reader of readers) {
    if (!reader.isWatching) reader.begin(watched.watchers)
    while (await reader.read(100)) continue
    assert.deepEqual(
      reader.map,
      watched.map(reader.prefix),
      `seed ${seed}, the reader of "${reader.prefix}"`,
    )
    reader.end()
  }
  return { anew: readers.reduce((sum, reader) => sum + reader.anew, 0) }
}

describe('a client that resumes its watch from a cursor', () => {
  it('ends up with the current data despite disconnects, crashes, disk rollbacks and expiry', async () => {
    let anew = 0
    for (let seed = 1; seed <= SEEDS; seed++) anew += (await run(seed)).anew
    assert.ok(anew < SEEDS * 8, `${anew} times the whole map`)
  })
})

describe('the resume cursor of a watch', () => {
  const at = (ms: number) => ({ state: 'abcdefgh', expiredBefore: rangeBoundAtTime(1, ms) })

  it('encodes a position in the change log, and the time up to which key expirations were reported', () => {
    assert.deepEqual(decodeCursor(encodeCursor(at(500), EPOCH), at(501), EPOCH), at(500))
  })

  it('is decoded with its timestamp rounded up if the clock has not passed that timestamp', () => {
    for (const now of [500, 100])
      assert.deepEqual(decodeCursor(encodeCursor(at(500), EPOCH), at(now), EPOCH), at(501))
  })

  it('is invalid if it has the wrong length', () => {
    const cursor = encodeCursor(at(500), EPOCH)
    for (const text of ['', cursor.slice(2), `${cursor}AA`])
      assert.equal(decodeCursor(text, at(501), EPOCH), undefined, text)
  })
})
