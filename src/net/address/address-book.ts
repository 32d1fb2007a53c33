/**
 * The address book: peers that this daemon has met, with their addresses, kept in a file across restarts. The file also has
 * the ports of this daemon, so that others find it again.
 *
 * The file is a cache. It is written periodically and atomically. Without it a daemon only needs its bootstrap peers. A
 * damaged file is moved aside.
 */
import * as z from 'zod'
import type { Log } from '../../log.ts'
import { CacheFile } from '../../store/state-file.ts'
import type { StateFormat } from '../../store/state-file.ts'
import type { PeerId } from '../transport.ts'

/** Peers in the book: more than most fleets have. The members of a larger fleet are found through any of these. At most about 1 MiB on disk. */
export const BOOK_PEERS_MAX = 1024
/** A machine with many containers has many networks, and perhaps only one of its addresses can be reached. */
export const BOOK_ADDRESSES_PER_PEER_MAX = 32
/** How many addresses of a peer are kept because they have worked. They are never replaced by others. */
export const MET_ADDRESSES_MAX = 4
/** How many addresses of a peer are advertised. The file has the others in `more`: 0.9.0 refuses a longer list. */
export const ADVERTISED_ADDRESSES_MAX = 8
/** Remembered ports: more than any daemon listens on. */
const PORTS_MAX = 16
/** A peer that was not seen for this long is forgotten, unless the member list expects it. */
export const FORGET_AFTER_MS = 14 * 24 * 3600 * 1000
/** How often a lasting connection is noted, so that it is in the file if the process crashes. */
const SEEN_EVERY_MS = 3600 * 1000
/** How long changes are collected before they are written. */
const SAVE_DELAY_MS = 2_000

const Addresses = z.object({
  addresses: z.array(z.string()).max(ADVERTISED_ADDRESSES_MAX),
  /** The other addresses, and how many of all have worked. Version 0.1.0 has neither field. */
  more: z.array(z.string()).max(BOOK_ADDRESSES_PER_PEER_MAX).optional(),
  met: z.number().int().min(0).max(MET_ADDRESSES_MAX).optional(),
})

const BookFile = z.object({
  version: z.literal(1),
  peers: z.array(
    Addresses.extend({
      peer: z.string(),
      lastSeen: z.number(),
      /** In files up to 0.9.0: all addresses, if some are WebSockets. */
      withWebSockets: Addresses.optional(),
    }),
  ),
  ports: z.record(z.string(), z.number().int().min(1).max(65_535)).optional(),
})
type BookFile = z.infer<typeof BookFile>

const FORMAT: StateFormat<BookFile> = {
  decode: (json) => BookFile.parse(json),
  encode: (book) => JSON.stringify(book),
}

export interface BookEntry {
  peer: PeerId
  /** Multiaddrs without peer id: first those that have worked, the latest first, then the others. */
  addresses: string[]
  /** Wall clock, milliseconds. */
  lastSeen: number
}

interface PeerAddressRecord {
  peer: PeerId
  /** Addresses that have worked, the latest first. */
  met: string[]
  /** Other addresses that were reported for the peer, the latest first. */
  reported: string[]
  /** Monotonic time, because a change of the clock must not make the book forget. */
  seenAt: number
  /** For how long this daemon was off since then. This time does not count towards forgetting. */
  offMs: number
}

export class AddressBook {
  readonly #file: CacheFile<BookFile> | undefined
  /** In the order in which they were last seen, the oldest first. */
  readonly #entries = new Map<PeerId, PeerAddressRecord>()
  readonly #ports = new Map<string, number>()
  #saveTimer: NodeJS.Timeout | undefined

  private constructor(file: CacheFile<BookFile> | undefined) {
    this.#file = file
  }

  /** Reads the file if it exists. Never fails. */
  static async open(path: string | undefined, log: Log): Promise<AddressBook> {
    const file =
      path === undefined ? undefined : new CacheFile(path, 'the address book', FORMAT, log)
    const book = new AddressBook(file)
    const stored = await file?.load()
    if (stored !== undefined) book.#restore(stored)
    return book
  }

  #restore({ peers, ports = {} }: BookFile): void {
    for (const [address, port] of Object.entries(ports)) this.#ports.set(address, port)
    // Times count from the latest entry, not from today, so a machine that was off for a month still knows its peers.
    const latest = peers.reduce((max, { lastSeen }) => Math.max(max, lastSeen), 0)
    const offMs = Math.max(0, Date.now() - latest)
    const now = performance.now()
    for (const entry of peers.sort((a, b) => a.lastSeen - b.lastSeen)) {
      const { peer, lastSeen } = entry
      const { addresses, more = [], met = 0 } = entry.withWebSockets ?? entry
      const all = [...addresses, ...more].slice(0, BOOK_ADDRESSES_PER_PEER_MAX)
      const seenAt = now - (latest - lastSeen)
      this.#putAndEvictOldest({
        peer,
        met: all.slice(0, met),
        reported: all.slice(met),
        seenAt,
        offMs,
      })
    }
  }

  get size(): number {
    return this.#entries.size
  }

  entries(): Iterable<BookEntry> {
    return Array.from(this.#entries.values(), toEntry)
  }

  get(peer: PeerId): BookEntry | undefined {
    const known = this.#entries.get(peer)
    return known === undefined ? undefined : toEntry(known)
  }

  /** Whether an address of the peer has ever worked. */
  hasMet(peer: PeerId): boolean {
    return (this.#entries.get(peer)?.met.length ?? 0) > 0
  }

  /** The address of the peer that has worked last. */
  lastMetAddress(peer: PeerId): string | undefined {
    return this.#entries.get(peer)?.met[0]
  }

  /** Notes that a peer was met, the addresses that worked, and others that it reports. All without peer id. */
  markSeen(
    peer: PeerId,
    verifiedAddresses: readonly string[],
    reportedAddresses: readonly string[] = [],
  ): void {
    this.#putAndEvictOldest({
      peer,
      ...this.#mergeAddresses(peer, verifiedAddresses, reportedAddresses),
      seenAt: performance.now(),
      offMs: 0,
    })
    this.#saveSoon()
  }

  /**
   * Notes what others report about a peer. Returns whether something was new. It removes no other peer, and no address that
   * has worked.
   */
  addReportedAddresses(peer: PeerId, addresses: readonly string[]): boolean {
    const known = this.#entries.get(peer)
    if (known === undefined && this.#entries.size >= BOOK_PEERS_MAX) return false
    const old = new Set(known === undefined ? [] : [...known.met, ...known.reported])
    if (addresses.every((address) => old.has(address))) return false
    // A peer that was never met is forgotten after half the time.
    const { seenAt, offMs } = known ?? {
      seenAt: performance.now() - FORGET_AFTER_MS / 2,
      offMs: 0,
    }
    this.#entries.set(peer, { peer, ...this.#mergeAddresses(peer, [], addresses), seenAt, offMs })
    this.#saveSoon()
    return true
  }

  #mergeAddresses(
    peer: PeerId,
    met: readonly string[],
    reported: readonly string[],
  ): Pick<PeerAddressRecord, 'met' | 'reported'> {
    const known = this.#entries.get(peer)
    const worked = [...new Set([...met, ...(known?.met ?? [])])]
    const first = worked.slice(0, MET_ADDRESSES_MAX)
    const others = new Set([
      ...reported,
      ...worked.slice(MET_ADDRESSES_MAX),
      ...(known?.reported ?? []),
    ])
    for (const address of first) others.delete(address)
    return {
      met: first,
      reported: [...others].slice(0, BOOK_ADDRESSES_PER_PEER_MAX - first.length),
    }
  }

  /** The port that this daemon had last, if `address` names none. */
  lastListenPort(address: string): number | undefined {
    return this.#ports.get(address)
  }

  rememberListenPort(address: string, port: number): void {
    if (this.#ports.get(address) === port) return
    this.#ports.delete(address)
    this.#ports.set(address, port)
    const oldest = this.#ports.keys().next()
    if (this.#ports.size > PORTS_MAX && oldest.done !== true) this.#ports.delete(oldest.value)
    this.#saveSoon()
  }

  /** Returns whether the peer was in the book. */
  forget(peer: PeerId): boolean {
    const known = this.#entries.delete(peer)
    if (known) this.#saveSoon()
    return known
  }

  /** Forgets peers that were not seen for long, at the monotonic time `now`. Peers that are present or expected are kept. */
  expire(
    now: number,
    isPresent: (peer: PeerId) => boolean,
    isExpected: (peer: PeerId) => boolean = () => false,
  ): void {
    // A copy, because a peer that is seen again moves to the end.
    for (const known of Array.from(this.#entries.values())) {
      if (!isPresent(known.peer)) {
        if (known.seenAt < now - FORGET_AFTER_MS && !isExpected(known.peer)) this.forget(known.peer)
      } else if (known.seenAt < now - SEEN_EVERY_MS) {
        this.#putAndEvictOldest({ ...known, seenAt: now, offMs: 0 })
        this.#saveSoon()
      }
    }
  }

  #saveSoon(): void {
    if (this.#file === undefined) return
    this.#saveTimer ??= setTimeout(() => this.#save(), SAVE_DELAY_MS)
  }

  #putAndEvictOldest(record: PeerAddressRecord): void {
    this.#entries.delete(record.peer)
    this.#entries.set(record.peer, record)
    if (this.#entries.size <= BOOK_PEERS_MAX) return
    const oldest = this.#entries.keys().next()
    if (oldest.done !== true) this.#entries.delete(oldest.value)
  }

  #save(): void {
    clearTimeout(this.#saveTimer)
    this.#saveTimer = undefined
    const peers = Array.from(this.#entries.values(), (known) => {
      const { peer, addresses, lastSeen } = toEntry(known)
      const [first, more] = [
        addresses.slice(0, ADVERTISED_ADDRESSES_MAX),
        addresses.slice(ADVERTISED_ADDRESSES_MAX),
      ]
      return { peer, addresses: first, more, met: known.met.length, lastSeen }
    })
    this.#file?.save({ version: 1, peers, ports: Object.fromEntries(this.#ports) })
  }

  /** Writes changes that are not written yet. */
  async close(): Promise<void> {
    if (this.#saveTimer !== undefined) this.#save()
    await this.#file?.flush()
  }
}

function toEntry({ peer, met, reported, seenAt, offMs }: PeerAddressRecord): BookEntry {
  const lastSeen = Math.round(Date.now() - (performance.now() - seenAt) - offMs)
  return { peer, addresses: [...met, ...reported], lastSeen }
}
