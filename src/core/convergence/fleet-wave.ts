/**
 * "Has the whole fleet converged?", also daemons that are no neighbours of the one that is asked. Like `converge.ts` with
 * its neighbours, but over a spanning tree of the existing links:
 *
 * 1. *Ask.* The question spreads. A daemon that gets it for the first time is the child of the peer that sent it, and asks
 * all its other peers. If it is asked again, it reports `already`.
 * 2. *Gather.* When all peers of a daemon have reported, and it has proved that it has everything that each of its children
 * has, it makes that durable and reports `gathered`. So in the end the root has everything that any daemon had when the
 * question arrived.
 * 3. *Spread.* Downwards, each child proves that it has everything that its parent has. Only then its own children do the
 * same. Back upwards come the members and the daemons that are behind (`done`).
 *
 * Any doubt names a daemon as behind, and then the answer is no: a peer that did not report, a proof that failed, a link
 * that was lost, a peer that was linked meanwhile, a store with a loss. Messages: `tourAsk` and `tourSpread` down,
 * `tourReport` up.
 *
 * Limits: waves at a time, names in one report, and the time. Each level gets a part of its parent's time.
 */
import type { FleetConvergence, Laggard, Standing } from '../answers.ts'
import { fromBinary, toBinary } from '../dots/bytes.ts'
import { WITHIN_MS_MAX } from './converge.ts'
import type { ConvergeHost } from './converge.ts'
import type { Peer } from '../peers/peer.ts'
import type { LinkBodies } from '../wire/link.ts'
import { barrier } from '../work.ts'

const TOUR_BYTES = 8
const WAVES_MAX = 64
const NAMED_MAX = 1024
const LAGGARDS_MAX = 128
const TEXT_MAX = 256
/** Gathering takes as long as spreading, and a level needs some of its parent's time for itself. */
const GATHER_PART = 0.5
const LEVEL_PART = 0.85

const STEP = { already: 1, gathered: 2, done: 3 } as const

export interface WaveHost extends ConvergeHost {
  self: { peer: string; name: string }
  randomBytes(count: number): Uint8Array
}

interface Child {
  peer: Peer
  step: 'asked' | 'already' | 'proving' | 'gathered' | 'spreading' | 'done' | 'lost'
}

interface Wave {
  key: string
  /** The peer that asked first; absent at the root. */
  parent: Peer | undefined
  /** Only at the root. */
  query: { id: number; asOf: number; startedAt: number } | undefined
  gatherBy: number
  by: number
  phase: 'gathering' | 'waiting' | 'spreading' | 'over'
  /** Reported to the parent, and only remembered. */
  isDone: boolean
  linkedThen: Set<Peer>
  children: Child[]
  count: number
  members: string[]
  laggards: Laggard[]
}

export class FleetWaves {
  readonly #host: WaveHost
  readonly #waves = new Map<string, Wave>()

  constructor(host: WaveHost) {
    this.#host = host
  }

  ask(id: number, withinMs: number): void {
    const { mono, wall } = this.#host.now()
    const key = toBinary(this.#host.randomBytes(TOUR_BYTES))
    const query = { id, asOf: wall, startedAt: mono }
    const within = Math.min(Math.max(withinMs, 0), WITHIN_MS_MAX)
    const wave = this.#begin(key, undefined, query, within * GATHER_PART, within)
    if (!this.#makeRoom()) {
      this.#lag(wave, { ...this.#host.self, why: 'busy' })
      return this.#end(wave)
    }
    this.#flood(wave)
  }

  // Messages.

  /** False if the message is malformed. */
  onAsk(peer: Peer, wire: LinkBodies['tourAsk']): boolean {
    if (wire.tour.length !== TOUR_BYTES) return false
    const key = toBinary(wire.tour)
    if (this.#waves.has(key)) {
      this.#report(peer, key, STEP.already)
      return true
    }
    // No answer means no.
    if (!this.#makeRoom()) return true
    const withinMs = Math.min(wire.withinMs, WITHIN_MS_MAX)
    this.#flood(this.#begin(key, peer, undefined, Math.min(wire.gatherMs, withinMs), withinMs))
    return true
  }

  onReport(peer: Peer, wire: LinkBodies['tourReport']): void {
    const wave = this.#waves.get(toBinary(wire.tour))
    const child = wave?.children.find((one) => one.peer === peer)
    if (wave === undefined || child === undefined) return
    if (wire.step === STEP.already && child.step === 'asked') child.step = 'already'
    else if (wire.step === STEP.gathered && child.step === 'asked') this.#prove(wave, child)
    else if (wire.step === STEP.done && child.step === 'spreading') this.#take(wave, child, wire)
    this.#goOn(wave)
  }

  onSpread(peer: Peer, wire: LinkBodies['tourSpread']): void {
    const wave = this.#waves.get(toBinary(wire.tour))
    if (wave === undefined || wave.parent !== peer || wave.phase !== 'waiting') return
    wave.phase = 'spreading'
    const { mono } = this.#host.now()
    wave.by = Math.min(wave.by, mono + wire.withinMs)
    this.#host.proofs.want(peer, this.#partOf(wave.by), (outcome) => {
      if (outcome !== 'has-all') this.#lag(wave, this.#laggard(this.#host.self, peer, outcome))
      this.#durably(wave, () => this.#spread(wave))
    })
  }

  // Steps.

  /** Fresh reads may begin many waves a second. The oldest finished one is evicted. */
  #makeRoom(): boolean {
    if (this.#waves.size < WAVES_MAX) return true
    const done = [...this.#waves.values()].find(({ isDone }) => isDone)
    return done !== undefined && this.#waves.delete(done.key)
  }

  #begin(
    key: string,
    parent: Peer | undefined,
    query: Wave['query'],
    gatherMs: number,
    withinMs: number,
  ): Wave {
    const { mono } = this.#host.now()
    return {
      key,
      parent,
      query,
      gatherBy: mono + gatherMs,
      by: mono + withinMs,
      phase: 'gathering',
      isDone: false,
      linkedThen: new Set(this.#host.peers.values()),
      children: [],
      count: 1,
      members: [this.#host.self.peer],
      laggards: [],
    }
  }

  #flood(wave: Wave): void {
    this.#waves.set(wave.key, wave)
    const { mono } = this.#host.now()
    const gatherMs = Math.ceil((wave.gatherBy - mono) * LEVEL_PART)
    const withinMs = Math.ceil((wave.by - mono) * LEVEL_PART)
    for (const peer of wave.linkedThen) {
      if (peer === wave.parent) continue
      const child: Child = { peer, step: 'asked' }
      wave.children.push(child)
      if (peer.hello === undefined) continue
      this.#host.send(peer, 'tourAsk', { tour: fromBinary(wave.key), gatherMs, withinMs })
    }
    this.#goOn(wave)
  }

  /** The child has everything from the daemons behind it. Now this replica must get it, too. */
  #prove(wave: Wave, child: Child): void {
    child.step = 'proving'
    this.#host.proofs.want(child.peer, wave.gatherBy, (outcome) => {
      if (child.step !== 'proving') return
      child.step = 'gathered'
      if (outcome !== 'has-all')
        this.#lag(wave, this.#laggard(this.#host.self, child.peer, outcome))
      this.#goOn(wave)
    })
  }

  #goOn(wave: Wave): void {
    const steps = new Set(wave.children.map(({ step }) => step))
    if (wave.phase === 'gathering' && !steps.has('asked') && !steps.has('proving')) {
      wave.phase = 'waiting'
      this.#durably(wave, () => {
        if (wave.parent === undefined) this.#spread(wave)
        else this.#report(wave.parent, wave.key, STEP.gathered)
      })
    } else if (wave.phase === 'over' && !steps.has('spreading')) this.#end(wave)
  }

  #spread(wave: Wave): void {
    wave.phase = 'over'
    const left = Math.max(wave.by - this.#host.now().mono, 0)
    const withinMs = Math.ceil(left * LEVEL_PART)
    for (const child of wave.children) {
      if (child.step !== 'gathered') continue
      child.step = 'spreading'
      this.#host.send(child.peer, 'tourSpread', { tour: fromBinary(wave.key), withinMs })
    }
    this.#goOn(wave)
  }

  #take(wave: Wave, child: Child, wire: LinkBodies['tourReport']): void {
    child.step = 'done'
    wave.count += Math.max(wire.count, 1)
    const members = wire.members.filter((member) => member.length <= TEXT_MAX)
    wave.members.push(...members.slice(0, NAMED_MAX - wave.members.length))
    for (const { peer, name, why, lacking, missingMs } of wire.laggards) {
      const lag = lacking === undefined ? {} : { lacking, missingMs }
      this.#lag(wave, {
        peer: peer.slice(0, TEXT_MAX),
        name: name.slice(0, TEXT_MAX),
        why: why.slice(0, TEXT_MAX) as Standing,
        ...lag,
      })
    }
  }

  #end(wave: Wave): void {
    const meanwhile = [...this.#host.peers.values()].some((peer) => !wave.linkedThen.has(peer))
    if (meanwhile) this.#lag(wave, { ...this.#host.self, why: 'linked-meanwhile' })
    if (this.#host.hasLoss()) this.#lag(wave, { ...this.#host.self, why: 'loss' })
    const { parent, query, count, members, laggards } = wave
    // The root has finished. Others remember the wave until its time is over, so that a late question does not begin a
    // second one.
    wave.phase = 'waiting'
    wave.gatherBy = Infinity
    wave.isDone = true
    if (parent !== undefined) return this.#report(parent, wave.key, STEP.done, wave)
    this.#waves.delete(wave.key)
    if (query === undefined) return
    const result: FleetConvergence = {
      converged: laggards.length === 0,
      asOf: query.asOf,
      durationMs: Math.round(this.#host.now().mono - query.startedAt),
      count,
      members,
      laggards,
    }
    this.#host.emit({ type: 'fleetConvergence', id: query.id, result })
  }

  // Failures.

  linkLost(peer: Peer): void {
    for (const wave of this.#waves.values()) {
      if (wave.parent === peer) this.#waves.delete(wave.key)
      else this.#give(wave, (child) => child.peer === peer, 'link-lost')
    }
  }

  tick(): void {
    const { mono } = this.#host.now()
    for (const wave of this.#waves.values()) {
      if (mono >= wave.gatherBy && wave.phase === 'gathering') {
        this.#give(wave, ({ step }) => step === 'asked' || step === 'proving', 'no-answer')
      }
      if (mono < wave.by) continue
      this.#give(wave, ({ step }) => step === 'spreading', 'no-answer')
      if (wave.query !== undefined && this.#waves.has(wave.key)) {
        this.#lag(wave, { ...this.#host.self, why: 'late' })
        this.#end(wave)
      }
      this.#waves.delete(wave.key)
    }
  }

  deadline(): number {
    let deadline = Infinity
    for (const { phase, gatherBy, by } of this.#waves.values()) {
      deadline = Math.min(deadline, by, phase === 'gathering' ? gatherBy : Infinity)
    }
    return deadline
  }

  /** Nothing more is expected from these children, except from those that belong to another parent or have finished. */
  #give(wave: Wave, which: (child: Child) => boolean, why: Standing): void {
    for (const child of wave.children) {
      if (!which(child) || ['already', 'done', 'lost'].includes(child.step)) continue
      child.step = 'lost'
      const { id, hello } = child.peer
      this.#lag(wave, { peer: id, name: hello?.name ?? '', why })
    }
    this.#goOn(wave)
  }

  #lag(wave: Wave, laggard: Laggard): void {
    // A daemon that does not answer is silent towards all its neighbours.
    const isKnown = wave.laggards.some(
      ({ peer, why }) => peer === laggard.peer && why === laggard.why,
    )
    if (!isKnown && wave.laggards.length < LAGGARDS_MAX) wave.laggards.push(laggard)
  }

  #laggard(who: { peer: string; name: string }, behind: Peer, why: Standing): Laggard {
    const { context } = this.#host.replica
    const lacking = behind.dotsBehind(context)
    const since = behind.behindSince(context)
    return {
      ...who,
      why,
      ...(lacking === undefined ? {} : { lacking }),
      ...(since === undefined ? {} : { missingMs: Math.round(this.#host.now().mono - since) }),
    }
  }

  #durably(wave: Wave, next: () => void): void {
    const done = (committed: boolean): void => {
      if (!committed) this.#lag(wave, { ...this.#host.self, why: 'store-failed' })
      if (this.#waves.get(wave.key) === wave) next()
    }
    this.#host.submit(barrier(done))
  }

  #report(peer: Peer, key: string, step: number, wave?: Wave): void {
    if (this.#host.peers.get(peer.id) !== peer) return
    const laggards = wave?.laggards.map(({ missingMs = 0, ...rest }) => ({ missingMs, ...rest }))
    this.#host.send(peer, 'tourReport', {
      tour: fromBinary(key),
      step,
      count: wave?.count ?? 0,
      members: wave?.members ?? [],
      laggards: laggards ?? [],
    })
  }

  /** Some of the time is for the way back. */
  #partOf(by: number): number {
    const { mono } = this.#host.now()
    return mono + (by - mono) * LEVEL_PART
  }
}
