/** A simulated machine: its disk, its clocks, and the engine while it runs. */
import type { MapRole } from '../../src/api/maps.ts'
import type { Engine } from '../../src/core/engine/engine.ts'
import type { CoreEvent } from '../../src/core/contract/events.ts'
import type { Now } from '../../src/core/base/now.ts'
import type { Corruption } from './faulty-peer.ts'
import { quickHash } from './quick-hash.ts'
import { SimDisk } from './sim-disk.ts'
import type { Station } from './sim-network.ts'

export const START_WALL_MS = 1_700_000_000_000

export class SimNode implements Station {
  readonly index: number
  readonly id: string
  /** The second half of its actor ids. */
  readonly peerHash: Uint8Array
  readonly disk = new SimDisk()
  engine: Engine | undefined
  /** Counts starts. What was scheduled for an earlier run is out of date. */
  run = 0
  /** How much the node's wall clock is ahead of the fleet's time, milliseconds. It may be changed at any moment. */
  wallAhead = 0
  /** How much its monotonic clock is ahead of the fleet's time. It becomes less with each sleep, which it does not count. */
  monoAhead: number
  tickAt = Infinity
  /** Events that wait while the process is stopped and its clocks continue; absent while it runs. */
  stopped: CoreEvent[] | undefined
  /** The machine sleeps: the value of `stopped` at that moment, and since when. */
  #sleep: { stopped: CoreEvent[]; since: number } | undefined
  /** Which of its messages are corrupted, and with which probability; absent if none are. */
  corrupts: { only: Corruption; chance: number } | undefined
  /** It is a later version: it says so, and sends fields and messages that others do not know. */
  ahead = false
  /** Of its own line, which all its links share: bytes a second in each direction. */
  bandwidth = Infinity
  /** Its gossip marks no writes, as that of an old daemon which a member of the previous release relays. */
  gossipsWithoutOrder = false
  /** Whether its pulls are served in parts, and not in pages. */
  pullsInParts = false
  /** The run whose random numbers it has: a process that was set back to an earlier moment draws the same again. */
  sameRunAs: number | undefined
  /** Its memory is bad, so nothing that it says proves anything. */
  broken = false
  /** When its disk last lost data that was durable. */
  lostDataAt = -Infinity
  /** A resync forgets the dots of removed items, also if it drops no item (L8). */
  mayHaveResynced = false
  /** What it is to the map. A change takes effect at its next start. */
  role: MapRole = 'member'
  /** The only node with which a leaf links. */
  member: SimNode | undefined
  /** It never returns. */
  gone = false
  /** A wall clock with a wrong speed: with `rate` 0 it stops, with a negative one it runs backward. */
  #odd: { rate: number; since: number; wall: number } | undefined

  constructor(index: number, monoAhead: number) {
    this.index = index
    this.id = `node${index}`
    this.peerHash = quickHash(new TextEncoder().encode(this.id)).slice(0, 8)
    this.monoAhead = monoAhead
  }

  get live(): Engine {
    if (this.engine === undefined) throw new TypeError(`${this.id} does not run`)
    return this.engine
  }

  get isOn(): boolean {
    return this.engine !== undefined
  }

  hears(peer: string): boolean {
    return this.engine?.isGreeted(peer) === true
  }

  /** Whether it can get events now. */
  get awake(): boolean {
    return this.engine !== undefined && this.stopped === undefined
  }

  now(time: number): Now {
    const wall =
      this.#odd === undefined
        ? START_WALL_MS + time
        : this.#odd.wall + Math.trunc((time - this.#odd.since) * this.#odd.rate)
    return { wall: wall + this.wallAhead, mono: time + this.monoAhead }
  }

  /** For a node that was just stopped: its monotonic clock stops from now on, and its wall clock continues. */
  sleeps(time: number): void {
    if (this.stopped !== undefined) this.#sleep = { stopped: this.stopped, since: time }
  }

  /** Before it is resumed. Does nothing if another process runs by now, or if it was already woken. */
  wakes(time: number): void {
    const sleep = this.#sleep
    this.#sleep = undefined
    if (sleep !== undefined && sleep.stopped === this.stopped) this.monoAhead -= time - sleep.since
  }

  /** From now on the wall clock runs at `rate` times the normal speed. */
  clockRate(rate: number, time: number): void {
    const { wall } = this.now(time)
    if (rate === 1) {
      this.#odd = undefined
      this.wallAhead = wall - START_WALL_MS - time
    } else {
      this.#odd = { rate, since: time, wall: wall - this.wallAhead }
    }
  }

  /** The wall clock is right from now on. */
  clockRight(): void {
    this.#odd = undefined
    this.wallAhead = 0
  }
}
