/**
 * The position of this replica, and which positions it includes by its own evidence (S1 own-evidence).
 *
 * Rules: docs/internals/sessions.md#the-rules
 */
import type { EngineContext } from '../context/engine-context.ts'
import { fromBinaryString, toBinaryString } from '../dots/bytes.ts'
import { peerHashOfActor } from '../dots/dot.ts'
import { NO_ISSUER, OPEN, POSITION_BYTES, UNKNOWN_WRITERS } from './session-position.ts'
import type { SessionPosition } from '../contract/query-results.ts'

export class OwnPosition {
  readonly #engine: EngineContext
  readonly #nonce: () => string
  /** Whether this run began with own writes, but without the record that names the latest one, as after damage to the store. */
  readonly #hasUnnamedWrites: boolean
  /** Caches: the position of the latest state, and the hash of the writers in one revision of the member list. */
  #latest: SessionPosition | undefined
  #writers = { revision: -1, hash: UNKNOWN_WRITERS }

  constructor(engine: EngineContext, nonce: () => string) {
    this.#engine = engine
    this.#nonce = nonce
    const { context, watermarks } = engine.replica
    this.#hasUnnamedWrites =
      watermarks.lastDot === undefined &&
      [...context].some(([actor]) => peerHashOfActor(actor) === engine.peerHash)
  }

  get current(): SessionPosition {
    const { replica, options } = this.#engine
    const { context, changes, watermarks } = replica
    // If the latest dot may not cover this daemon's earlier writes, S3 must ask the daemon itself.
    const isCovering = watermarks.state.isVerified && !this.#hasUnnamedWrites
    const writers = isCovering ? this.#writersHash() : UNKNOWN_WRITERS
    const latest = this.#latest
    if (
      latest?.state === changes.state &&
      latest.dots === context.dots &&
      latest.writers === writers
    )
      return latest
    const { count, lanes } = replica.sum(undefined, undefined)
    const content = `${toBinaryString(context.hash())}${count} ${[...lanes].join()}`
    return (this.#latest = {
      issuer: options.members?.self.shortId ?? NO_ISSUER,
      run: this.#nonce().slice(-POSITION_BYTES.run),
      dots: context.dots,
      state: changes.state,
      digest: this.#hashOf(content, POSITION_BYTES.digest),
      writers,
      lastDot: watermarks.lastDot,
    })
  }

  /**
   * Whether this replica includes the position by its own evidence. A wait sets `searchesLog` only
   * once: the search of the change log is slow, and the log gains no earlier state meanwhile.
   */
  includes(position: SessionPosition, searchesLog: boolean): boolean {
    const { issuer, run, dots, digest } = this.current
    if (position.digest === digest) return true
    // Even a position of this run can be ahead, because a resync and a revoked purge take dots out of the context.
    if (position.issuer !== issuer || (position.dots > dots && position.dots !== OPEN)) return false
    if (position.run === run) return true
    return searchesLog && this.#engine.replica.changes.leadsFrom(position.state)
  }

  /** Whether the issuer expected the same writers as this daemon does. */
  hasWritersOf({ writers }: SessionPosition): boolean {
    return writers !== UNKNOWN_WRITERS && writers === this.#writersHash()
  }

  #writersHash(): string {
    const { members } = this.#engine.options
    if (members !== undefined && members.revision !== this.#writers.revision) {
      const ids = [members.self, ...members.expected()].map((entry) => entry.shortId)
      const hash = this.#hashOf(ids.sort().join(''), POSITION_BYTES.writers)
      this.#writers = { revision: members.revision, hash }
    }
    return this.#writers.hash
  }

  #hashOf(text: string, bytes: number): string {
    return toBinaryString(this.#engine.options.hash(fromBinaryString(text)).subarray(0, bytes))
  }
}
