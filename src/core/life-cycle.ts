/**
 * The life-cycle hooks of the engine's components. `parts.ts` lists the components in the order in
 * which they are called.
 */
import type { Change } from './map/change.ts'
import type { Now } from './now.ts'
import type { Peer } from './peers/peer.ts'
import type { LinkMessage } from './wire/link.ts'

/**
 * The outcome of offering a message to a component. `unknown`: another component handles that
 * message type. `malformed`: the link must be closed.
 */
export type Dispatched = 'done' | 'malformed' | 'unknown'

export interface Part {
  /** Monotonic time when this component next needs a `tick` or an `advance`. */
  deadline?(now: Now): number
  /** Called on every `tick` event, even if the timer fired for another component's deadline. */
  tick?(now: Now): void
  /** Called after every batch of events, before the next commit begins. */
  advance?(now: Now): void
  /** Called when a change is stored and applied, before its writes get their responses. */
  committed?(change: Change, now: Now): void
  /** Called when a peer's link opens. */
  linkUp?(peer: Peer): void
  /** Called when a peer's hello has arrived. */
  linked?(peer: Peer): void
  /**
   * Handles a peer's message if its type belongs to this component. Called only after the hello.
   */
  message?(peer: Peer, message: LinkMessage): Dispatched
  /** Called when a peer's link has closed. `silentMs`: how long the peer had been silent. */
  linkLost?(peer: Peer, silentMs: number): void
}

/** Calls a hook on each component that implements it, in order of registration. */
export class LifeCycle implements Required<Part> {
  readonly #parts: Part[] = []
  /** These two hooks run after every batch of events, so they are looked up only once. */
  readonly #deadlines: ((now: Now) => number)[] = []
  readonly #advances: ((now: Now) => void)[] = []

  /**
   * Appends components, skipping undefined entries (components that this replica does not have).
   */
  register(parts: readonly (Part | undefined)[]): void {
    for (const part of parts) {
      if (part === undefined) continue
      this.#parts.push(part)
      if (part.deadline !== undefined) this.#deadlines.push(part.deadline.bind(part))
      if (part.advance !== undefined) this.#advances.push(part.advance.bind(part))
    }
  }

  deadline(now: Now): number {
    let deadline = Infinity
    for (const deadlineOf of this.#deadlines) deadline = Math.min(deadline, deadlineOf(now))
    return deadline
  }

  tick(now: Now): void {
    for (const part of this.#parts) part.tick?.(now)
  }

  advance(now: Now): void {
    for (const advance of this.#advances) advance(now)
  }

  committed(change: Change, now: Now): void {
    for (const part of this.#parts) part.committed?.(change, now)
  }

  linkUp(peer: Peer): void {
    for (const part of this.#parts) part.linkUp?.(peer)
  }

  linked(peer: Peer): void {
    for (const part of this.#parts) part.linked?.(peer)
  }

  message(peer: Peer, message: LinkMessage): Dispatched {
    for (const part of this.#parts) {
      const outcome = part.message?.(peer, message) ?? 'unknown'
      if (outcome !== 'unknown') return outcome
    }
    return 'unknown'
  }

  linkLost(peer: Peer, silentMs: number): void {
    for (const part of this.#parts) part.linkLost?.(peer, silentMs)
  }
}
