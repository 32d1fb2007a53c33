/**
 * Chooses the garbage that a GC round may delete (`deletion-rules.ts`). It remembers what had to
 * wait, so that a round beside an absent member costs only the keys that have expired since.
 */
import type { EngineContext } from '../../context/engine-context.ts'
import type { KeyIncarnation } from '../../data-types/incarnations/key-incarnation-entry.ts'
import { keyIncarnationIdToDot } from '../../data-types/incarnations/key-incarnation.ts'
import type { Dot } from '../../dots/dot.ts'
import type { Participant } from '../../wire/messages.ts'
import type { LocalWrites } from '../../writes/local-writes.ts'
import { createHoldsUpTest, earliestClockOf, findGarbage } from './deletion-rules.ts'
import type { Witness } from './deletion-rules.ts'
import type { LedgerKeeper } from './ledger-keeper.ts'

export class GarbageSelector {
  readonly #engine: EngineContext
  readonly #writes: LocalWrites
  readonly #keeper: LedgerKeeper
  /** What expired by this time had to wait, and need not be judged again for the same witnesses. */
  judgedUntil = -Infinity
  #witnessTimes: (number | undefined)[] = []
  /** The number of clock jumps, and the last own dot before the latest. Later writes got their deadlines from the current clock. */
  #lastClockJump: { jumps: number; last: Dot | undefined } = { jumps: 0, last: undefined }

  constructor(engine: EngineContext, writes: LocalWrites, keeper: LedgerKeeper) {
    this.#engine = engine
    this.#writes = writes
    this.#keeper = keeper
  }

  afterEvents(): void {
    const { jumpCount: jumps } = this.#engine.clock
    if (jumps !== this.#lastClockJump.jumps)
      this.#lastClockJump = { jumps, last: this.#writes.lastDot }
  }

  /** A key that was written after `indexVersion` is left out, because the participants may not have seen that write. */
  select(
    indexVersion: number,
    present: readonly Participant[],
    witnesses: readonly Witness[],
    isOtherMemberSkipping: boolean,
  ): KeyIncarnation[] {
    const { replica, clock } = this.#engine
    const { creationTimes } = this.#keeper.ledger
    // A wrong clock can make live keys look expired. So if the clock is in doubt and no peer can
    // check it, only keys go that have surely expired, or that this daemon created after the last
    // clock jump. Their deadlines came from the same clock, so the clock's error cancels out.
    const distrustsClock =
      present.length === 1 && clock.state(this.#engine.now()).doubt && !present[0]!.isFull
    const wall = earliestClockOf(present)
    const before = this.#witnessTimes
    const changedAt = replica.incarnations.takeEarliestChangedDeadline()
    const times = witnesses.flatMap((one) => [one.confirmation?.confirmedAt, one.horizon.ms])
    const isSame = times.length === before.length && times.every((ms, i) => ms === before[i])
    const from = isSame ? Math.min(this.judgedUntil, changedAt - 1, wall) : -Infinity
    this.#witnessTimes = times
    this.judgedUntil = wall
    const sureTime = distrustsClock ? this.#keeper.sureTime.now : Infinity
    const selected: KeyIncarnation[] = []
    for (const one of findGarbage(replica, wall, isOtherMemberSkipping, from)) {
      const hasValues = one.valueCount > 0
      const mayBeLive = hasValues && one.deadline > sureTime && !this.#isAfterClockJump(one)
      const isForLater = mayBeLive || one.changedInVersion > indexVersion
      if (!isForLater && witnesses.some(createHoldsUpTest(replica, creationTimes, one))) continue
      if (!isForLater) selected.push(one)
      // A write can still keep a selected key from being deleted, without changing it.
      if (hasValues) this.judgedUntil = Math.min(this.judgedUntil, one.deadline - 1)
    }
    return selected
  }

  #isAfterClockJump({ id }: KeyIncarnation): boolean {
    const [{ actor, counter }, { last }] = [keyIncarnationIdToDot(id), this.#lastClockJump]
    const isOwn = actor === this.#writes.lastDot?.actor
    return isOwn && (actor !== last?.actor || counter > last.counter)
  }
}
