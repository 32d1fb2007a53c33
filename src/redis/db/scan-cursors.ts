/**
 * Cursors of SCAN, HSCAN and SSCAN: numbers with which the daemon remembers what it returned last. So a scan misses no key
 * that stays, whatever is written or deleted meanwhile. A cursor can be used from any connection, and more than once.
 */
import { Failure } from '../resp/reply.ts'

const CURSORS_MAX = 10_000
/** How many a run may use per millisecond. The numbers of a later run must differ from those of this one. */
const CURSORS_PER_MS = 1000

interface Place {
  /** What is being scanned. */
  of: string
  after: string
}

export class ScanCursors {
  readonly #places = new Map<string, Place>()
  #next = Date.now() * CURSORS_PER_MS

  /** The name at which a scan has stopped; undefined at its beginning. Throws if the cursor is not known, or no longer. */
  lastScannedName(cursor: string, scanTarget: string): string | undefined {
    if (cursor === '0') return undefined
    const place = this.#places.get(cursor)
    if (place?.of !== scanTarget) throw new Failure('ERR invalid cursor')
    return place.after
  }

  createCursor(scanTarget: string, lastScannedName: string): string {
    const cursor = String(this.#next++)
    this.#places.set(cursor, { of: scanTarget, after: lastScannedName })
    if (this.#places.size > CURSORS_MAX) {
      for (const oldest of this.#places.keys()) {
        this.#places.delete(oldest)
        break
      }
    }
    return cursor
  }
}
