/**
 * How far the journal is stored, and what is lost of it. Boots have no reliable order, so it names those that are finished.
 *
 * A file may only be absent for a while. So holes, and what lies before and after the latest boots, are kept as parked
 * spans, which are read again when files return.
 */
import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'

import type { JournalGap } from '../api/appenders.ts'
import { GAPS_FIELD } from '../api/receipt-keys.ts'
import type { Position } from '../control/format/append.ts'
import { parseCursor } from './journal-cursor.ts'
import type { Mark } from './journal-cursor.ts'
import type { JournalFilters } from './journal-filters.ts'
import type { Span } from './journal-reader.ts'

const MACHINE_ID_FILE = '/etc/machine-id'
/** A boot id is random, so 48 bits tell it from all others of a journal. */
const BOOT_DIGITS = 12
/** Finished boots that stay listed although the journal lacks them: /var/log may only be unmounted. */
const ABSENT_BOOTS_MAX = 512
/** Fewer stay of those that precede a boot which it has, since a vacuum has taken them. */
const VACUUMED_BOOTS_MAX = 32
/** Of each kind: beginnings, holes and ends. Each takes up to 400 bytes of the map. */
const PARKED_MAX = 16
/** Beyond that the nearest two become one, so no loss is forgotten. */
const GAPS_MAX = 32

/** Each machine, prefix and choice of entries has a position of its own. A change here would store all entries again. */
export function journalProducerId(prefix: Uint8Array, filters: JournalFilters): string {
  const machine = existsSync(MACHINE_ID_FILE) ? readFileSync(MACHINE_ID_FILE, 'utf8').trim() : ''
  const source = [
    machine,
    Buffer.from(prefix).toString('hex'),
    [...filters.journal, ...filters.options].toSorted(),
    filters.matches.map((all) => all.toSorted()),
  ]
  return `journal-${createHash('sha256').update(JSON.stringify(source)).digest('hex').slice(0, 24)}`
}

export interface TrackedSpan extends Span {
  /** It was read to its end, and its loss, if any, is reported. */
  isSettled?: boolean | undefined
  /** The id of the gap that reports it. */
  gap?: number | undefined
}

type StoredSpan = Omit<TrackedSpan, 'after' | 'before'> & { after?: string; before?: string }

export class JournalPosition {
  /** By boot, for those that are begun: what follows the last entry that is dealt with. */
  readonly #open = new Map<string, TrackedSpan>()
  /** The earliest first, like the next two. */
  #finished: string[]
  #parked: TrackedSpan[]
  #gaps: (JournalGap & { id: number })[]

  /** A position that 0.6.0 has stored has only `cursors` and `finished`. */
  constructor(fields: Position) {
    const { cursors = '', marks = '', finished = '', parked = '[]' } = fields
    for (const text of cursors.split(' ')) {
      const hash = parseCursor(text)?.hash
      const rest = marks.split(' ').find((one) => one.startsWith(`${hash},`))
      const after = parseMark(text + (rest?.slice(hash!.length) ?? ''))
      if (after !== undefined) this.spanOf(after.cursor.boot).after = after
    }
    this.#finished = finished.split(' ').filter((boot) => boot !== '')
    this.#parked = (JSON.parse(parked) as StoredSpan[]).map(({ after, before, ...rest }) =>
      Object.assign(rest, { after: parseMark(after), before: parseMark(before) }),
    )
    this.#gaps = JSON.parse(fields[GAPS_FIELD] ?? '[]') as (JournalGap & { id: number })[]
  }

  get begunBoots(): string[] {
    return [...this.#open.keys()]
  }

  get parked(): readonly TrackedSpan[] {
    return this.#parked
  }

  /** The rest of a boot that is not finished. */
  spanOf(boot: string): TrackedSpan {
    if (!this.#open.has(boot)) this.#open.set(boot, { boot })
    return this.#open.get(boot)!
  }

  isFinished(boot: string): boolean {
    return this.#finished.includes(abbreviate(boot))
  }

  finish(boot: string): void {
    this.#open.delete(boot)
    if (!this.isFinished(boot)) this.#finished.push(abbreviate(boot))
  }

  /** A span that is being read stays, because no gap reports it. */
  park(span: TrackedSpan): void {
    this.unpark(span)
    this.#parked.push(span)
    const kindOf = ({ after, before }: Span) => (!before ? 'end' : after ? 'hole' : 'beginning')
    const alike = this.#parked.filter((one) => one.isSettled && kindOf(one) === kindOf(span))
    for (const oldest of alike.slice(0, -PARKED_MAX)) this.unpark(oldest)
  }

  unpark(span: TrackedSpan): void {
    this.#parked = this.#parked.filter((one) => one !== span)
  }

  /** Returns its id. */
  addGap(gap: JournalGap): number {
    const id = Math.max(0, ...this.#gaps.map((one) => one.id)) + 1
    this.#gaps.push({ id, ...gap })
    if (this.#gaps.length > GAPS_MAX) this.#mergeNearestGaps()
    return id
  }

  withdrawGap(id: number | undefined): void {
    this.#gaps = this.#gaps.filter((gap) => gap.id !== id)
  }

  /** After a step of the wall clock: the gaps that were noticed since `since` keep their age. */
  shiftGaps(since: number, byMs: number): void {
    for (const gap of this.#gaps) {
      if (gap.at >= since && gap.at <= Date.now() - byMs) gap.at = Math.max(0, gap.at + byMs)
    }
  }

  /** Bounds the list by the boots that the journal has. */
  forgetBootsExcept(boots: readonly string[]): void {
    const present = new Set(boots.map(abbreviate))
    const oldest = this.#finished.findIndex((boot) => present.has(boot))
    const absent = this.#finished.filter((boot) => !present.has(boot))
    const forgotten = new Set([
      ...absent.slice(0, -ABSENT_BOOTS_MAX),
      ...absent.slice(0, Math.max(0, oldest - VACUUMED_BOOTS_MAX)),
    ])
    this.#parked = this.#parked.filter(({ boot }) => !forgotten.has(abbreviate(boot)))
    this.#finished = this.#finished.filter((boot) => !forgotten.has(boot))
  }

  /** The stored form. Only a field that has changed is replicated, so those that each batch changes are short. */
  toFields(): Position {
    const marks = [...this.#open.values()].flatMap(({ after }) => after ?? [])
    const parked = this.#parked.map(({ after, before, ...rest }) =>
      Object.assign(rest, {
        after: after && formatMark(after),
        before: before && formatMark(before),
      }),
    )
    return {
      cursors: marks.map(({ cursor }) => cursor.text).join(' '),
      marks: marks
        .filter(({ nth, lead }) => nth > 1 || lead > 0)
        .map((mark) => formatMark(mark, mark.cursor.hash))
        .join(' '),
      finished: this.#finished.join(' '),
      parked: JSON.stringify(parked),
      [GAPS_FIELD]: JSON.stringify(this.#gaps),
    }
  }

  #mergeNearestGaps(): void {
    const [a, b] = this.#gaps
      .toSorted((one, other) => one.from - other.from)
      .flatMap((gap, at, all) => (at === 0 ? [] : [[all[at - 1]!, gap] as const]))
      .reduce((best, pair) => (pair[1].from - pair[0].to < best[1].from - best[0].to ? pair : best))
    const id = Math.max(...this.#gaps.map((one) => one.id)) + 1
    this.#gaps = this.#gaps.filter((gap) => gap !== a && gap !== b)
    this.#gaps.push({
      id,
      from: a.from,
      to: Math.max(a.to, b.to),
      ...(a.count !== undefined && b.count !== undefined && { count: a.count + b.count }),
      at: Math.max(a.at, b.at),
    })
  }
}

function formatMark({ cursor, nth, lead }: Mark, name = cursor.text): string {
  return `${name},${nth},${lead}`
}

function parseMark(text = ''): Mark | undefined {
  const [name = '', nth = 1, lead = 0] = text.split(',')
  const cursor = parseCursor(name)
  return cursor && { cursor, nth: Number(nth), lead: Number(lead) }
}

function abbreviate(boot: string): string {
  return boot.slice(0, BOOT_DIGITS)
}
