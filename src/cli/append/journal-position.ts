/** How far the journal is stored. Boots have no reliable order, so it names those that are finished. */
import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'

import type { Position } from '../../control/format/append.ts'
import { parseCursor } from './journal-cursor.ts'
import type { Cursor } from './journal-cursor.ts'
import type { JournalFilters } from './journal-filters.ts'

const MACHINE_ID_FILE = '/etc/machine-id'
/** A boot id is random, so 48 bits tell it from all others of a journal. */
const BOOT_DIGITS = 12
/** Finished boots that stay listed although the journal lacks them: /var/log may only be unmounted. */
const ABSENT_BOOTS_MAX = 32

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

export class JournalPosition {
  /** By boot, for those that are begun: the last entry that is dealt with. */
  readonly cursors = new Map<string, Cursor>()
  /** The earliest first. */
  #finished: string[]

  constructor({ cursors = '', finished = '' }: Position) {
    for (const cursor of cursors.split(' ').map(parseCursor))
      if (cursor !== undefined) this.cursors.set(cursor.boot, cursor)
    this.#finished = finished.split(' ').filter((boot) => boot !== '')
  }

  isFinished(boot: string): boolean {
    return this.#finished.includes(abbreviate(boot))
  }

  finish(boot: string): void {
    this.cursors.delete(boot)
    if (!this.isFinished(boot)) this.#finished.push(abbreviate(boot))
  }

  /** Bounds the list by the boots that the journal has. */
  forgetBootsExcept(boots: readonly string[]): void {
    const present = new Set(boots.map(abbreviate))
    const absent = this.#finished.filter((boot) => !present.has(boot))
    const forgotten = new Set(absent.slice(0, -ABSENT_BOOTS_MAX))
    this.#finished = this.#finished.filter((boot) => !forgotten.has(boot))
  }

  /** The stored form; with `cursor`, that of the position just after this entry. */
  toFields(cursor?: Cursor): Position {
    const cursors = new Map(this.cursors)
    if (cursor !== undefined) cursors.set(cursor.boot, cursor)
    return {
      cursors: [...cursors.values()].map(({ text }) => text).join(' '),
      finished: this.#finished.join(' '),
    }
  }
}

function abbreviate(boot: string): string {
  return boot.slice(0, BOOT_DIGITS)
}
