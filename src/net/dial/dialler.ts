/**
 * Gives `DialPolicy` its clock, its timer and its sockets, and carries out the dials, pings and *probes* (bare TCP
 * connects) that it decides on. A link is *stalled* while a ping on it is overdue.
 */
import { setMaxListeners } from 'node:events'
import type { Socket } from 'node:net'
import { classifyDialError, mismatchedPeerIdsOf } from '../connect/connect-errors.ts'
import type { DialProgress } from '../connect/happy-eyeballs.ts'
import type { KnownNames } from '../connect/known-names.ts'
import type { LinkProgress } from '../link/link.ts'
import { DialPolicy } from '../policy/dial-policy.ts'
import type { Action, PolicyTuning } from '../policy/dial-policy.ts'
import type { LinkSample } from '../policy/link-watch.ts'
import type { Dial, DialOutcome, Environment, Targets } from '../policy/targets.ts'
import type { PeerId } from '../transport.ts'
import { isRetransmitting, sampleMachine } from './local-network.ts'
import { Prober } from './prober.ts'

export const REAL_ENVIRONMENT: Environment = {
  now: () => performance.now(),
  random: () => Math.random(),
}

/** The reason with which a stalled link is closed when it is replaced. */
export const REPLACED = 'it stayed silent, and a new connection replaces it'

export interface WatchedLink {
  peer: PeerId
  /** Where this daemon can dial the peer, without a peer id. */
  address: string | undefined
  isOutbound: boolean
  socket: Socket | undefined
  progress: LinkProgress
  ping(): void
}

export interface DialControl {
  progress: DialProgress
  /** Whether the link with this peer is stalled, so that the connection of the dial should take its place. */
  isReplaceable(peer: PeerId): boolean
  /** This signal aborts when the dial is no longer wanted, which does not count as a failure. */
  cancelled: AbortSignal
}

export interface DiallerHost {
  /**
   * Makes one attempt to link with the peer at these addresses. Resolves with its id once the link is up, and rejects
   * if the attempt fails or is cancelled. The policy decides on retries.
   */
  dial(addresses: string[], control: DialControl): Promise<PeerId>
  /** Returns the links that are up. */
  links(): WatchedLink[]
  /** The machine may be on another network now. */
  networkChanged?(): void
  names: Pick<KnownNames, 'resolve' | 'onLinked'>
  /** Tests pass this to replace the real TCP probes. */
  prober?: Pick<Prober, 'probe' | 'remember'>
}

export class Dialler {
  readonly #policy: DialPolicy
  readonly #host: DiallerHost
  readonly #prober: NonNullable<DiallerHost['prober']>
  readonly #stopping = new AbortController()
  readonly #dials = new Map<Dial, AbortController>()
  readonly #remembered = new WeakSet<Socket>()
  #timer: NodeJS.Timeout | undefined
  #isStepPending = false
  #state: 'new' | 'waiting' | 'stepping' | 'step-again' | 'stopped' = 'new'

  constructor(targets: Targets, tuning: PolicyTuning, host: DiallerHost) {
    this.#policy = new DialPolicy(targets, tuning, REAL_ENVIRONMENT)
    this.#host = host
    setMaxListeners(0, this.#stopping.signal)
    this.#prober = host.prober ?? new Prober(this.#stopping.signal, host.names)
  }

  start(): void {
    if (this.#state === 'new') this.#state = 'waiting'
    this.#step()
  }

  /** Stops the timer and the probes. The host must end the dials that are in progress. */
  stop(): void {
    this.#state = 'stopped'
    clearTimeout(this.#timer)
    this.#stopping.abort()
  }

  onTargetsChanged(): void {
    this.#policy.onTargetsChanged()
    this.#step()
  }

  onLinkUp(): void {
    this.#stepSoon()
  }

  onWrite(): void {
    this.#policy.onWrite()
  }

  /** One step serves all events of a turn of the event loop. */
  #stepSoon(): void {
    if (this.#isStepPending) return
    this.#isStepPending = true
    setImmediate(() => {
      this.#isStepPending = false
      this.#step()
    })
  }

  #step(): void {
    // An action may end a link, which calls this method again. That step is deferred until the current one has ended.
    if (this.#state === 'stepping') this.#state = 'step-again'
    if (this.#state !== 'waiting') return
    clearTimeout(this.#timer)
    this.#state = 'stepping'
    const nextAt = this.#decideAndAct()
    const state = this.#state as 'stepping' | 'step-again' | 'stopped'
    if (state === 'stopped') return
    this.#state = 'waiting'
    if (state === 'step-again') return this.#step()
    this.#timer = setTimeout(() => this.#step(), Math.max(1, Math.ceil(nextAt - performance.now())))
  }

  #decideAndAct(): number {
    if (this.#policy.onMachineSampled(sampleMachine())) this.#host.networkChanged?.()
    const links = new Map(this.#host.links().map((link) => [link.peer, link]))
    const { actions, nextAt } = this.#policy.step(
      Array.from(links.values(), (one) => this.#sample(one)),
    )
    for (const action of actions) this.#act(action, links)
    return nextAt
  }

  #sample({ peer, address, isOutbound, socket, progress }: WatchedLink): LinkSample {
    if (isOutbound && address !== undefined && socket && !this.#remembered.has(socket)) {
      this.#remembered.add(socket)
      this.#prober.remember(address, socket)
    }
    return {
      ...progress,
      peer,
      address: progress.isSpared ? undefined : address,
      localAddress: socket?.localAddress?.replace(/^::ffff:/, ''),
      receivedBytes: socket?.bytesRead ?? 0,
    }
  }

  #act(action: Action, links: ReadonlyMap<PeerId, WatchedLink>): void {
    if ('dial' in action) {
      if (action.type === 'dial') this.#dial(action.dial)
      else this.#dials.get(action.dial)?.abort(new Error('the dial is no longer wanted'))
    } else if ('probe' in action) {
      void this.#prober.probe(action.probe).then((result) => {
        this.#policy.onProbeEnded(action.probe, result)
        this.#stepSoon()
      })
    } else {
      const link = links.get(action.link.peer)
      if (action.type === 'ping') {
        link?.ping()
        this.#stepSoon()
      } else if (link?.socket !== undefined) void this.#inspect(link.socket, action.link)
    }
  }

  async #inspect(socket: Socket, link: LinkSample): Promise<void> {
    if (!(await isRetransmitting(socket))) return
    this.#policy.onRetransmitting(link)
    this.#stepSoon()
  }

  #dial(dial: Dial): void {
    const cancel = new AbortController()
    this.#dials.set(dial, cancel)
    const control: DialControl = {
      cancelled: cancel.signal,
      progress: (...step) => this.#policy.onDialStep(dial, ...step),
      isReplaceable: (peer) => {
        // The link may have recovered since the last step.
        if (this.#policy.isReplaceable(peer)) this.#step()
        return this.#policy.isReplaceable(peer)
      },
    }
    const end = (outcome: DialOutcome): void => {
      this.#dials.delete(dial)
      if (this.#state === 'stopped') return
      this.#policy.onDialEnded(dial, outcome)
      this.#stepSoon()
    }
    this.#host.dial(dial.addresses, control).then(
      (peer) => end({ peer }),
      (error: unknown) =>
        end({ reason: classifyDialError(error).reason, otherPeers: mismatchedPeerIdsOf(error) }),
    )
  }
}
