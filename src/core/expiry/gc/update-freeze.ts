/**
 * A linked member that cannot confirm an expiry gives a promise instead (E21 promise-to-refuse): it
 * neither extends nor adds to a key that may have expired for the others. It stores the promise
 * before it reports, because the collector relies on it after the link has ended.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { EngineContext } from '../../context/engine-context.ts'
import { NEVER } from '../../items/item.ts'
import type { GcLedger } from '../../wire/messages.ts'

type StoredFreeze = Pick<GcLedger, 'promisedUntil' | 'lacksTtls'>

export class UpdateFreeze {
  readonly #engine: EngineContext
  readonly #persist: () => void
  /** The time of the majority at the latest promise of a slow clock, or 0. */
  #promisedUntil: number
  /** The wall-clock time of the latest promise for skipped TTL changes. */
  #lacksTtlsAt: number | undefined

  constructor(engine: EngineContext, stored: StoredFreeze | undefined, persist: () => void) {
    this.#engine = engine
    this.#persist = persist
    this.#promisedUntil = stored?.promisedUntil ?? 0
    this.#lacksTtlsAt = stored?.lacksTtls === true ? engine.now().wall : undefined
    this.#apply()
  }

  get stored(): StoredFreeze {
    return { promisedUntil: this.#promisedUntil, lacksTtls: this.#lacksTtlsAt !== undefined }
  }

  get promisedUntil(): number {
    return this.#promisedUntil
  }

  /** Called when this daemon has done what it can to get the changes of a round's collector. */
  onJoinedRound(lacksTtls: boolean, majorityClock = 0): void {
    const { wall } = this.#engine.now()
    const isSlow = majorityClock > wall + this.#engine.settings.expiry.skew
    this.#set(isSlow ? majorityClock : this.#promisedUntil, lacksTtls ? wall : undefined)
  }

  liftIfCaughtUp(): void {
    if (this.#promisedUntil === 0 && this.#lacksTtlsAt === undefined) return
    const { completeness, fleetTime } = this.#engine
    const now = this.#engine.now()
    const { isLastMember, syncedAsOf } = completeness
    const isOnTime = isLastMember || fleetTime.isNoMemberAhead(now)
    const hasTtls = isLastMember || syncedAsOf > (this.#lacksTtlsAt ?? Infinity)
    this.#set(isOnTime ? 0 : this.#promisedUntil, hasTtls ? undefined : this.#lacksTtlsAt)
  }

  #set(promisedUntil: number, lacksTtlsAt: number | undefined): void {
    const before = this.stored
    this.#promisedUntil = promisedUntil
    this.#lacksTtlsAt = lacksTtlsAt
    this.#apply()
    if (before.promisedUntil !== promisedUntil || before.lacksTtls !== this.stored.lacksTtls)
      this.#persist()
  }

  #apply(): void {
    const lacksTtls = this.#lacksTtlsAt !== undefined
    this.#engine.replica.gcLedger.frozenUntil = lacksTtls ? NEVER : this.#promisedUntil
  }
}
