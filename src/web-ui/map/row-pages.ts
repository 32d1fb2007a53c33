/**
 * The rows of a long list, as far as they are on the screen. The server gives pages, each after the last key of the one
 * before, so a page can be asked for once the one before it is known. Only the pages near the screen stay in memory; of the
 * others, the key after which they begin is enough.
 */
import type { Row, Rows } from '../../api/web-ui.ts'

export const PAGE_ROWS = 200
const PAGES_KEPT = 12

export class RowPages {
  readonly #load: (after: string | undefined) => Promise<Rows>
  readonly #changed: () => void
  /** After which key each page begins; a page without one is not known yet. */
  readonly #starts: (string | undefined)[] = [undefined]
  readonly #pages = new Map<number, Row[]>()
  readonly #loading = new Set<number>()
  /** Why the latest page could not be loaded. */
  failure: Error | undefined

  constructor(load: (after: string | undefined) => Promise<Rows>, changed: () => void) {
    this.#load = load
    this.#changed = changed
  }

  /** Rows that are known to exist. */
  get length(): number {
    const last = this.#starts.length - 1
    return last * PAGE_ROWS + (this.#pages.get(last)?.length ?? 0)
  }

  get isLoaded(): boolean {
    return this.#pages.size > 0
  }

  at(index: number): Row | undefined {
    return this.#pages.get(Math.floor(index / PAGE_ROWS))?.[index % PAGE_ROWS]
  }

  /** Loads what is missing between two rows. */
  async loadRange(first: number, last: number): Promise<void> {
    const [from, to] = pageRange(first, last, this.#starts.length)
    for (let page = from; page <= to; page++) if (!this.#pages.has(page)) await this.#fetch(page)
    this.#evictDistantPages(from, to)
  }

  /** Loads what is on the screen again. */
  async refresh(first: number, last: number): Promise<void> {
    const [from, to] = pageRange(first, last, this.#starts.length)
    for (const page of this.#pages.keys()) if (page < from || page > to) this.#pages.delete(page)
    for (let page = from; page <= to; page++) await this.#fetch(page)
  }

  async #fetch(page: number): Promise<void> {
    if (this.#loading.has(page) || page >= this.#starts.length) return
    this.#loading.add(page)
    try {
      const { rows, next } = await this.#load(this.#starts[page])
      this.failure = undefined
      this.#pages.set(page, rows)
      if (next === undefined) this.#truncateAfter(page)
      else if (this.#starts[page + 1] !== next) {
        this.#starts[page + 1] = next
        this.#pages.delete(page + 1)
      }
    } catch (error) {
      this.failure = error as Error
    } finally {
      this.#loading.delete(page)
      this.#changed()
    }
  }

  #truncateAfter(page: number): void {
    this.#starts.length = page + 1
    for (const one of this.#pages.keys()) if (one > page) this.#pages.delete(one)
  }

  #evictDistantPages(from: number, to: number): void {
    if (this.#pages.size <= PAGES_KEPT) return
    // The last page says how long the list is.
    const last = this.#starts.length - 1
    for (const page of this.#pages.keys()) {
      if ((page < from - 2 || page > to + 2) && page !== last) this.#pages.delete(page)
    }
  }
}

function pageRange(first: number, last: number, known: number): [from: number, to: number] {
  const pageOf = (row: number): number =>
    Math.min(known - 1, Math.floor(Math.max(0, row) / PAGE_ROWS))
  return [pageOf(first), pageOf(last)]
}
