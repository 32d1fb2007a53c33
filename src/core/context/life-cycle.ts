/**
 * The life-cycle hooks of the engine's components. `components.ts` lists the components in the
 * order in which they are called.
 */
import type { Change } from '../map/change.ts'
import type { Now } from '../base/now.ts'
import type { Peer } from '../peers/peer.ts'
import type { LinkMessage } from '../wire/link.ts'

/**
 * The outcome of offering a message to a component. `unknown`: another component handles that
 * message type. `malformed`: the link must be closed.
 */
export type DispatchOutcome = 'done' | 'malformed' | 'unknown'

/** A component of the engine. It implements only the hooks that it needs. */
export interface Component {
  /** Monotonic time when this component next needs `onTick` or `afterEvents`. */
  nextWakeupAt?(now: Now): number
  /** Called on every `tick` event, even if the timer fired for another component's deadline. */
  onTick?(now: Now): void
  /** Called after every batch of events, before the next commit begins. */
  afterEvents?(now: Now): void
  /** Called when a change is stored and applied, before its writes get their responses. */
  onCommitted?(change: Change, now: Now): void
  /** Called when a peer's link opens. */
  onLinkUp?(peer: Peer): void
  /** Called when a peer's hello has arrived. */
  onPeerHello?(peer: Peer): void
  /**
   * Handles a peer's message if its type belongs to this component. Called only after the hello.
   */
  onMessage?(peer: Peer, message: LinkMessage): DispatchOutcome
  /** Called when a peer's link has closed. `silentMs`: how long the peer had been silent. */
  onLinkDown?(peer: Peer, silentMs: number): void
}

/** Calls a hook on each component that implements it, in order of registration. */
export class ComponentLifeCycle implements Required<Component> {
  readonly #components: Component[] = []
  /**
   * `nextWakeupAt` and `afterEvents` run after every batch of events. For speed, `register`
   * collects these hooks in advance.
   */
  readonly #wakeupHooks: ((now: Now) => number)[] = []
  readonly #afterEventsHooks: ((now: Now) => void)[] = []

  /**
   * Appends components, skipping undefined entries (components that this replica does not have).
   */
  register(components: readonly (Component | undefined)[]): void {
    for (const component of components) {
      if (component === undefined) continue
      this.#components.push(component)
      if (component.nextWakeupAt !== undefined)
        this.#wakeupHooks.push(component.nextWakeupAt.bind(component))
      if (component.afterEvents !== undefined)
        this.#afterEventsHooks.push(component.afterEvents.bind(component))
    }
  }

  nextWakeupAt(now: Now): number {
    let deadline = Infinity
    for (const nextWakeupAt of this.#wakeupHooks) deadline = Math.min(deadline, nextWakeupAt(now))
    return deadline
  }

  onTick(now: Now): void {
    for (const component of this.#components) component.onTick?.(now)
  }

  afterEvents(now: Now): void {
    for (const afterEvents of this.#afterEventsHooks) afterEvents(now)
  }

  onCommitted(change: Change, now: Now): void {
    for (const component of this.#components) component.onCommitted?.(change, now)
  }

  onLinkUp(peer: Peer): void {
    for (const component of this.#components) component.onLinkUp?.(peer)
  }

  onPeerHello(peer: Peer): void {
    for (const component of this.#components) component.onPeerHello?.(peer)
  }

  onMessage(peer: Peer, message: LinkMessage): DispatchOutcome {
    for (const component of this.#components) {
      const outcome = component.onMessage?.(peer, message) ?? 'unknown'
      if (outcome !== 'unknown') return outcome
    }
    return 'unknown'
  }

  onLinkDown(peer: Peer, silentMs: number): void {
    for (const component of this.#components) component.onLinkDown?.(peer, silentMs)
  }
}
