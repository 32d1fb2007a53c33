/**
 * What clients may see of one key, given what they were told. It knows the promises of docs/concepts/expiry.md, and nothing of items.
 *
 * Every value and every increment is another power of four, perhaps with a fraction, so a number that is read names the writes in it.
 * Where it is not
 * known whether one command saw another (`knowledge.ts`), both outcomes are allowed. Without concurrency the bounds meet, and
 * only the behaviour of Redis is left.
 *
 * The exceptions are the fields `mayBeCollected` and `mayBeGone`, which only `allowCollection` sets. If they cost an extension,
 * some node must have raised the alarm.
 */
import { firstOf } from '../../harness/checks/audit.ts'
import type { Audit, Excuses } from '../../harness/checks/audit.ts'
import { check } from '../../harness/checks/check-failure.ts'
import { START_WALL_MS } from '../../harness/fleet.ts'
import { mayKnow, surelyKnows } from './knowledge.ts'
import type { Known, Stamp } from './knowledge.ts'
import { ListOrder } from './list-order.ts'
import type { Timed } from './list-order.ts'
import type { Exchange } from '../../harness/redis-fleet.ts'
import {
  elementsText,
  FIXED_PREFIX,
  hundredths,
  modelDoes,
  typeFor,
  TYPES,
  viewAfter,
} from '../../harness/redis-model.ts'
import type { Effect, Keeps, Type, View } from '../../harness/redis-model.ts'

/** A node at one moment. */
export interface Reader {
  name: string
  known: Known
  wall: number
}

/** A member, as garbage collection may judge it. */
export interface Member extends Reader {
  /** The latest time that it can have confirmed in a round, also if its clock was set back since. */
  confirmed: number
  /** It may delete what has expired on it without anybody else: it has forgotten a member. */
  mayForce: boolean
  /** Its memory is short, so it may evict values whose fixed TTL has ended by its own clock. */
  mayEvict: boolean
}

/** It begins with a SET, or with a write to a key that shows nothing. A TTL belongs to it. */
interface Incarnation {
  deadline: number
  /** A node that has forgotten a member may have collected values of it. */
  isForced: boolean
}

interface Write extends Timed {
  stamp: Stamp
  label: string
  type: Type
  subkey: string
  /** In hundredths. Zero for a member of a set, and for an element of a list. */
  value: bigint
  keeps: Keeps
  isIncrement: boolean
  /** It has a fixed TTL: no EXPIRE is for it, and each node frees it by itself. */
  isFixed: boolean
  /** It is in one of these. */
  incarnations: Incarnation[]
  /** Commands that saw it and removed it, and those that may have. */
  removedBy: { stamp: Stamp; label: string; isSeen: boolean }[]
  mayBeRemovedBy: Stamp[]
  /** EXPIRE and PERSIST that are for its incarnation. `isLate`: the write may have been collected before. */
  ttls: { ttl: Ttl; isSure: boolean; isLate: boolean }[]
  mayBeCollected: boolean
}

interface Ttl {
  stamp: Stamp
  /** The clock of its writer. */
  wall: number
  deadline: number
  sureFor: Set<Incarnation>
  maybeFor: Set<Incarnation>
  /** It may have been collected with its whole incarnation, while a forgotten member wrote to that. */
  mayBeGone: boolean
}

/** What is promised about one write to one reader. */
interface Verdict {
  write: Write
  /** Bounds of its deadline. */
  earliest: number
  latest: number
  mustBeLive: boolean
  /** It would have to be live if nothing had been collected. */
  mayBeFreed: boolean
  /** The same, by an extension that saw it. */
  isExtended: boolean
  /** Why it may be seen although a command has removed it. */
  mayReturn: Excuses | undefined
  /** Why it must not be seen. */
  ban: [property: string, why: string] | undefined
}

export class KeyOracle {
  /** Whether a node has reported the loss of an extension of this key. */
  hasAlarm = false
  hadWrongClock = false
  /** Whether the member that will raise the alarm may not know of the loss yet. */
  mayAlarmFollow = false
  /** Whether values may have been collected without some member. */
  mayBeForced = false
  readonly #key: string
  readonly #audit: Audit
  readonly #writes: Write[] = []
  readonly #ttls: Ttl[] = []
  readonly #incarnations: Incarnation[] = []
  readonly #order = new ListOrder()
  /** A cache, which each command clears. */
  #sharedDeadlines: Map<Incarnation, number> | undefined

  constructor(key: string, audit: Audit) {
    this.#audit = audit
    this.#key = key
  }

  /** Checks a command, and notes what its client was told. */
  acknowledged(name: string, stamp: Stamp, label: string, exchange: Exchange): void {
    const { before, wall } = exchange
    const verdicts = this.#verdicts({ name, known: stamp.knew, wall })
    const shown = this.#check(`${name} before ${label}`, wall, before, verdicts)
    const type = typeFor(exchange.words) ?? 'string'
    const mayUncover = verdicts.some(
      ({ write, ban }) => ban === undefined && hides(type, write.type),
    )
    const hasSeveral = this.#incarnations.length > 1
    const effect = checkAsRedis(this.#audit, label, exchange, {
      hasSeveral,
      mayUncover,
    })
    const live = verdicts.filter((one) => one.mustBeLive || shown.has(one.write))
    const possible = verdicts.filter(({ ban }) => ban === undefined)
    if (effect.does === 'nothing') return
    this.#sharedDeadlines = undefined
    if (effect.does === 'expire')
      return this.#expire({ stamp, wall, deadline: effect.deadline }, live, possible)
    if (effect.does !== 'add' && effect.does !== 'push')
      this.#remove(stamp, label, type, effect, live)
    if (effect.does === 'remove') return
    const joined = possible
      .filter(({ earliest, latest }) => earliest <= before.deadline && before.deadline <= latest)
      .flatMap(({ write }) => write.incarnations)
    const isNew = effect.does === 'replace' || before.subkeys.size === 0
    const incarnations = isNew
      ? [this.#begin(effect.does === 'replace' ? effect.deadline : Infinity)]
      : [...new Set(joined)]
    const heard = this.#writes.filter((write) => mayKnow(stamp.knew, write.stamp))
    const time = { atLeast: wall, atMost: Math.max(wall, ...heard.map(({ atMost }) => atMost)) }
    if (effect.does === 'push')
      this.#order.pushed(effect.subkeys, { ...time, label, isLeft: effect.isLeft })
    const isFixed =
      effect.does === 'replace' &&
      effect.deadline !== Infinity &&
      this.#key.startsWith(FIXED_PREFIX)
    for (const subkey of subkeysOf(effect) ?? ['']) {
      const write: Write = {
        ...time,
        stamp,
        label,
        type,
        subkey,
        value: effect.does === 'push' ? 0n : hundredths(effect.value),
        keeps: effect.does === 'put' ? effect.keeps : undefined,
        isIncrement: effect.does === 'add',
        isFixed,
        incarnations,
        removedBy: [],
        mayBeRemovedBy: [],
        ttls: [],
        mayBeCollected: false,
      }
      for (const ttl of this.#ttls) attach(write, ttl)
      this.#writes.push(write)
    }
  }

  read(reader: Reader, view: View): void {
    this.#check(reader.name, reader.wall, view, this.#verdicts(reader))
  }

  /**
   * Notes what garbage collection may have deleted so far. `members` are all that are not forgotten, also those
   * that are down. A value may go when it has expired for every member that knows it, or for one that has forgotten a member.
   * A TTL may go when such a node holds none of its values.
   */
  allowCollection(members: readonly Member[]): void {
    for (const write of this.#writes) {
      let isKnownLive = false
      let isExpired = false
      let isForced = false
      for (const { known, wall, confirmed, mayForce, mayEvict } of members) {
        if (!mayKnow(known, write.stamp) && !knowsOf(known, write)) continue
        const earliest = earliestOf(write, known)
        if (earliest > Math.max(wall, confirmed)) isKnownLive ||= knowsOf(known, write)
        // A node purges a fixed TTL when one other clock agrees with its own.
        write.mayBeCollected ||= write.isFixed && earliest <= confirmed
        if (earliest > wall) continue
        isExpired = true
        write.mayBeCollected ||= write.isFixed && mayEvict
        isForced ||= mayForce
      }
      write.mayBeCollected ||= isForced || (isExpired && !isKnownLive)
      this.mayBeForced ||= isForced
      if (isForced) for (const one of write.incarnations) one.isForced = true
    }
    for (const incarnation of this.#incarnations) {
      const ttls = this.#ttls.filter((ttl) => !ttl.mayBeGone && ttl.maybeFor.has(incarnation))
      if (ttls.length === 0) continue
      const empty = members.filter(({ known }) => !this.#holdsSome(incarnation, known))
      for (const ttl of ttls) {
        const knowing = empty.filter(({ known }) => mayKnow(known, ttl.stamp))
        ttl.mayBeGone = knowing.some(({ mayForce }) => mayForce)
      }
    }
  }

  #holdsSome(incarnation: Incarnation, known: Known): boolean {
    return this.#writes.some(
      ({ stamp, incarnations, mayBeCollected, mayBeRemovedBy }) =>
        incarnations.every((one) => one === incarnation) &&
        surelyKnows(known, stamp) &&
        !mayBeCollected &&
        !mayBeRemovedBy.some((remover) => mayKnow(known, remover)),
    )
  }

  #begin(deadline: number): Incarnation {
    const incarnation = { deadline, isForced: false }
    this.#incarnations.push(incarnation)
    return incarnation
  }

  #expire(
    command: Pick<Ttl, 'stamp' | 'wall' | 'deadline'>,
    live: Verdict[],
    possible: Verdict[],
  ): void {
    const certain = live.filter(({ write }) => write.incarnations.length === 1)
    const ttl: Ttl = {
      ...command,
      sureFor: new Set(certain.flatMap(({ write }) => write.incarnations)),
      maybeFor: new Set(possible.flatMap(({ write }) => write.incarnations)),
      mayBeGone: false,
    }
    this.#ttls.push(ttl)
    for (const write of this.#writes) {
      if (write.isFixed) continue
      if (live.some((one) => one.write === write))
        write.ttls.push({ ttl, isSure: true, isLate: false })
      else attach(write, ttl)
    }
  }

  /** SET, DEL and the removal of a part also remove what has expired on their node: elsewhere it may have been extended. */
  #remove(stamp: Stamp, label: string, type: Type, effect: Effect, live: Verdict[]): void {
    const subkeys = subkeysOf(effect)
    for (const write of this.#writes) {
      const isMeant =
        subkeys === undefined || (write.type === type && subkeys.includes(write.subkey))
      if (!isMeant || !mayKnow(stamp.knew, write.stamp)) continue
      write.mayBeRemovedBy.push(stamp)
      const isHeld = surelyKnows(stamp.knew, write.stamp) && !write.mayBeCollected
      const isSeen = live.some((one) => one.write === write)
      if (isSeen || (isHeld && effect.does !== 'put'))
        write.removedBy.push({ stamp, label, isSeen })
    }
  }

  #verdicts({ known, wall }: Reader): Verdict[] {
    const shared = (this.#sharedDeadlines ??= sharedDeadlinesOf(this.#writes))
    return this.#writes.map((write) => {
      const earliest = earliestOf(write, known)
      const latest = Math.max(
        latestOf(write, known),
        ...write.incarnations.map((one) => shared.get(one) ?? 0),
      )
      // The reset of an expired counter is in its incarnation, so it may have been collected with that.
      const mayLoseReset = write.isIncrement && write.incarnations.some((one) => one.isForced)
      const removers = write.removedBy.filter(
        ({ stamp }) => !stamp.isLost && surelyKnows(known, stamp),
      )
      const mayReturn =
        removers.length === 0
          ? undefined
          : {
              'freed-in-part': mayLoseReset && !removers.some(({ isSeen }) => isSeen),
            }
      let ban: Verdict['ban']
      if (!mayKnow(known, write.stamp)) ban = ['invented', 'which cannot have arrived']
      else if (mayReturn !== undefined && firstOf(mayReturn) === undefined)
        ban = ['returned', `which ${removers[0]!.label} removed`]
      else if (latest <= wall) ban = ['outlived', `which expired at ${timeText(latest)}`]
      const isKept = surelyKnows(known, write.stamp) && write.mayBeRemovedBy.length === 0
      const mustBeLive = isKept && !write.mayBeCollected && earliest > wall
      const isExtended = isKept && write.mayBeCollected && extendedUntil(write, known) > wall
      const mayBeFreed = isKept && write.mayBeCollected && earliest > wall
      return { write, earliest, latest, mustBeLive, mayBeFreed, isExtended, mayReturn, ban }
    })
  }

  /** Returns the writes that the view is known to show. */
  #check(who: string, wall: number, view: View, verdicts: Verdict[]): Set<Write> {
    const at = (): string => `${who} at ${timeText(wall)} has ${this.#key} = ${viewText(view)}`
    const shown: Verdict[] = []
    for (const [subkey, text] of view.subkeys) {
      const ofSubkey = verdicts.filter(
        ({ write }) => write.type === view.type && write.subkey === subkey,
      )
      shown.push(...(text === '' ? addsOf(ofSubkey, at) : partsOf(text, ofSubkey, at)))
    }
    for (const { write, ban, mayReturn } of shown) {
      if (mayReturn !== undefined) this.#audit.excuses(mayReturn)
      check(ban === undefined, ban?.[0] ?? '', () => `${at()}, with ${write.label}, ${ban![1]}`)
    }
    const live = verdicts.filter(({ mustBeLive }) => mustBeLive)
    const isFixedRight =
      view.isFixed === true
        ? verdicts.some(({ write, ban }) => write.isFixed && ban === undefined)
        : ![...live, ...shown].some(({ write }) => write.isFixed)
    check(isFixedRight, 'fixed', () => `${at()}, fixed: ${view.isFixed}`)
    for (const one of verdicts) {
      if (!one.mustBeLive && !one.mayBeFreed && !one.isExtended) continue
      const { type, subkey, isIncrement, value, label } = one.write
      if (view.type !== undefined && hides(view.type, type)) continue
      // Of concurrent strings one is shown, and one add of a member is as good as another.
      const isThere = isIncrement
        ? shown.includes(one)
        : (value === 0n && view.subkeys.has(subkey)) ||
          shown.some(({ write }) => write.subkey === subkey && !write.isIncrement)
      if (isThere && type === view.type) continue
      const isExcused =
        !one.mustBeLive &&
        this.#audit.excuses({
          'freed-in-part': !one.isExtended,
          'extension-lost': this.hasAlarm || this.mayAlarmFollow,
          'wrong-clock': this.hadWrongClock,
        })
      const property = one.mustBeLive ? 'lost' : 'lost without an alarm'
      check(isExcused, property, () => `${at()}, without ${label}`)
    }
    if (view.type === 'list') this.#order.read([...view.subkeys.keys()], at)
    for (const { write } of view.type === 'zset' ? shown : []) {
      const isRight = write.isIncrement || mayWin(this.#audit, write, verdicts)
      check(isRight, 'wrong winner', () => `${at()}, with ${write.label}`)
    }
    if (view.subkeys.size > 0) {
      const least = Math.max(wall + 1, ...[...live, ...shown].map(({ earliest }) => earliest))
      const most = Math.max(...verdicts.map(({ ban, latest }) => (ban === undefined ? latest : 0)))
      check(view.deadline >= least, 'TTL too short', () => `${at()}, not ${untilText(least)}`)
      check(view.deadline <= most, 'TTL too long', () => `${at()}, not ${untilText(most)}`)
    }
    return new Set(shown.map(({ write }) => write))
  }
}

function hides(shown: Type, other: Type): boolean {
  return TYPES.indexOf(shown) < TYPES.indexOf(other)
}

/** The subkeys that a command writes or removes. Undefined for the whole key. */
function subkeysOf(effect: Effect): readonly string[] | undefined {
  if ('subkey' in effect) return [effect.subkey]
  return 'subkeys' in effect ? effect.subkeys : undefined
}

/** Concurrent ZADDs of a member give the score that one machine would have after taking them in the order of their times. */
function mayWin(audit: Audit, winner: Write, verdicts: readonly Verdict[]): boolean {
  const rivals = verdicts
    .filter(
      ({ write: { type, subkey, isIncrement }, ban }) =>
        type === 'zset' && subkey === winner.subkey && !isIncrement && ban === undefined,
    )
    .sort((a, b) => a.write.atLeast - b.write.atLeast)
  const commute = rivals.every(
    ({ write }) => write.keeps !== undefined && write.keeps === winner.keeps,
  )
  const isOrdered = rivals
    .slice(1)
    .every(({ write }, at) => rivals[at]!.write.atMost < write.atLeast)
  if (audit.excuses({ 'unordered-scores': !commute && !isOrdered })) return true
  let scores: (bigint | undefined)[] = [undefined]
  for (const {
    write: { value, keeps },
    mustBeLive,
  } of rivals) {
    const after = scores.map((old) =>
      old !== undefined && keeps === (old > value ? 'GT' : 'LT') ? old : value,
    )
    scores = [...new Set(mustBeLive ? after : [...scores, ...after])]
  }
  return scores.includes(winner.value)
}

/**
 * With several incarnations, a key whose field is removed can be left with those that expire earlier. With several types, the
 * removal of the last part shows the next type; the next read judges that.
 */
function checkAsRedis(
  audit: Audit,
  label: string,
  exchange: Exchange,
  { hasSeveral, mayUncover }: Record<'hasSeveral' | 'mayUncover', boolean>,
): Effect {
  const { words, wall, before, answer, after } = exchange
  const [effect, expected] = modelDoes(words, before, wall)
  const view = viewAfter(before, effect, typeFor(words) ?? 'string')
  const isUncovered =
    mayUncover &&
    subkeysOf(effect) !== undefined &&
    view.subkeys.size === 0 &&
    after.type !== before.type
  const isSame = after.type === view.type && elementsText(after) === elementsText(view)
  const isShorter = isSame && after.deadline < view.deadline
  const isRight =
    answer === expected &&
    ((isSame && after.deadline === view.deadline) ||
      audit.excuses({
        'several-ttls': isShorter && hasSeveral && effect.does === 'remove',
        'hidden-type': isUncovered,
      }))
  check(isRight, 'as Redis', () => {
    const did = `answers ${answer} and leaves ${viewText(after)}`
    return `${label} on ${viewText(before)} ${did}; Redis: ${expected} and ${viewText(view)}`
  })
  return effect
}

function attach(write: Write, ttl: Ttl): void {
  if (!write.incarnations.some((one) => ttl.maybeFor.has(one))) return
  const isSure = write.incarnations.every((one) => ttl.sureFor.has(one))
  write.ttls.push({ ttl, isSure, isLate: write.mayBeCollected })
}

function knowsOf(known: Known, { stamp, ttls }: Write): boolean {
  return (
    surelyKnows(known, stamp) ||
    ttls.some(({ ttl, isSure }) => isSure && surelyKnows(known, ttl.stamp))
  )
}

/** A TTL holds until one that saw it replaces it. Of concurrent ones the longest holds. */
function earliestOf({ incarnations, ttls }: Write, known: Known): number {
  let earliest = Infinity
  for (const { deadline } of incarnations) earliest = Math.min(earliest, deadline)
  if (ttls.length === 0) return earliest
  const heard = ttls.filter(({ ttl }) => mayKnow(known, ttl.stamp))
  for (const { ttl } of heard) earliest = Math.min(earliest, ttl.deadline)
  for (const { ttl, isSure } of heard) {
    if (!isSure || ttl.mayBeGone || !surelyKnows(known, ttl.stamp)) continue
    let least = ttl.deadline
    for (const { ttl: later } of heard) {
      if (mayKnow(later.stamp.knew, ttl.stamp)) least = Math.min(least, later.deadline)
    }
    earliest = Math.max(earliest, least)
  }
  return earliest
}

/** By the TTLs whose writers saw the write. One that only joined an incarnation is lost without an alarm. */
function extendedUntil({ stamp, ttls }: Write, known: Known): number {
  let until = 0
  for (const { ttl, isSure, isLate } of ttls) {
    const hasSeen = isSure && !isLate && surelyKnows(ttl.stamp.knew, stamp)
    if (!hasSeen || !surelyKnows(known, ttl.stamp)) continue
    const later = ttls.filter((one) => mayKnow(one.ttl.stamp.knew, ttl.stamp))
    until = Math.max(until, Math.min(ttl.deadline, ...later.map((one) => one.ttl.deadline)))
  }
  return until
}

function latestOf({ incarnations, ttls }: Write, known: Known): number {
  const held = ttls.filter(
    ({ ttl, isSure }) => isSure && !ttl.mayBeGone && surelyKnows(known, ttl.stamp),
  )
  let latest = 0
  if (held.length === 0)
    for (const { deadline } of incarnations) latest = Math.max(latest, deadline)
  for (const { ttl } of ttls) {
    if (!mayKnow(known, ttl.stamp)) continue
    const isReplaced = held.some(({ ttl: later }) => surelyKnows(later.stamp.knew, ttl.stamp))
    if (!isReplaced) latest = Math.max(latest, ttl.deadline)
  }
  return latest
}

/**
 * The latest deadline that each incarnation may have got from another one, beside which it has lived as a part of a
 * collection or counter. One that was removed, or had expired, before the other began has not lived beside it.
 */
function sharedDeadlinesOf(writes: readonly Write[]): Map<Incarnation, number> {
  const writesOf = new Map<Incarnation, Write[]>()
  for (const write of writes)
    for (const one of write.incarnations) writesOf.set(one, [...(writesOf.get(one) ?? []), write])
  const shared = new Map<Incarnation, number>()
  const ever = (one: Incarnation): number =>
    Math.max(
      one.deadline,
      shared.get(one) ?? 0,
      ...writesOf.get(one)!.flatMap(({ ttls }) => ttls.map(({ ttl }) => ttl.deadline)),
    )
  const endsBefore = (one: Incarnation, other: Incarnation): boolean => {
    const { stamp: first } = writesOf.get(other)![0]!
    return writesOf
      .get(one)!
      .every(({ removedBy }) =>
        removedBy.some(
          ({ stamp }) => !stamp.isLost && (stamp === first || surelyKnows(first.knew, stamp)),
        ),
      )
  }
  const hasParts = writes.some(({ type, isIncrement }) => type !== 'string' || isIncrement)
  const all = hasParts ? [...writesOf.keys()] : []
  const pairs = all.flatMap((one) =>
    all
      .filter((other) => other !== one && !endsBefore(one, other) && !endsBefore(other, one))
      .map((other) => [one, other] as const),
  )
  for (let isChanged = true; isChanged;) {
    isChanged = false
    for (const [one, other] of pairs) {
      const isSuccessor = writesOf.get(other)!.every(({ atLeast }) => atLeast >= ever(one))
      if (isSuccessor || ever(other) <= (shared.get(one) ?? 0)) continue
      shared.set(one, ever(other))
      isChanged = true
    }
  }
  return shared
}

/** The writes whose sum a number is: increments, and at most one string. */
function partsOf(text: string, ofSubkey: Verdict[], at: () => string): Verdict[] {
  check(/^[1-9]\d*(?:\.\d?[1-9])?$/.test(text), 'digits', at)
  let rest = hundredths(text)
  const parts: Verdict[] = []
  // Each value is greater than all smaller ones together.
  for (const one of ofSubkey.toSorted((a, b) => Number(b.write.value - a.write.value))) {
    if (one.write.value > rest) continue
    rest -= one.write.value
    parts.push(one)
  }
  const isSum = rest === 0n && parts.filter(({ write }) => !write.isIncrement).length <= 1
  check(isSum, 'invented', () => `${at()}, which is no sum of what was written`)
  return parts
}

/** The add that shows a member, if only one can; the latest if none can. */
function addsOf(ofSubkey: Verdict[], at: () => string): Verdict[] {
  check(ofSubkey.length > 0, 'invented', () => `${at()}, with a member that nobody added`)
  const possible = ofSubkey.filter(({ ban }) => ban === undefined)
  if (possible.length > 0) return possible.length === 1 ? possible : []
  return [ofSubkey.findLast(({ ban }) => ban?.[0] !== 'invented') ?? ofSubkey[0]!]
}

function timeText(wall: number): string {
  return String(wall - START_WALL_MS)
}

function untilText(deadline: number): string {
  return deadline === Infinity ? 'for ever' : `until ${timeText(deadline)}`
}

export function viewText(view: View): string {
  return view.subkeys.size === 0
    ? 'nil'
    : `${view.type} ${elementsText(view)} ${untilText(view.deadline)}`
}
