/**
 * The IP addresses of the names that have led to a link, kept in a file across restarts. A dial falls back to them when a
 * lookup fails or hangs. Only the socket gets such an address: TLS still checks the name, and Noise the peer.
 *
 * The file is a cache. A damaged one is moved aside.
 */
import { isIP } from 'node:net'
import * as z from 'zod'
import type { Log } from '../../log.ts'
import { CacheFile } from '../../store/state-file.ts'
import type { StateFormat } from '../../store/state-file.ts'
import { resolveName } from './lookup.ts'
import type { Resolve } from './lookup.ts'

/** As many as an address book has peers. The name that has worked longest ago is forgotten first. */
const NAMES_MAX = 1_024
const ADDRESSES_PER_NAME_MAX = 16
/** A resolver without an answer takes 10 s or more to fail. A lookup that ends after this time serves the next dial. */
const LOOKUP_WAIT_MS = 1_000

const Ip = z.string().refine((text) => isIP(text) !== 0)
const Entry = z.object({
  name: z.string(),
  /** The latest answer of DNS. */
  resolved: z.array(Ip),
  /** The address of the latest link. It outlasts the answers of a captive portal. */
  worked: Ip,
})
type Entry = z.infer<typeof Entry>
const NamesFile = z.object({ version: z.literal(1), names: z.array(Entry) })
type NamesFile = z.infer<typeof NamesFile>

const FORMAT: StateFormat<NamesFile> = {
  decode: (json) => NamesFile.parse(json),
  encode: (names) => JSON.stringify(names),
}

export class KnownNames {
  readonly #file: CacheFile<NamesFile> | undefined
  readonly #log: Log
  readonly #lookUp: Resolve
  /** Also of names that have not worked yet. */
  readonly #answers = new Map<string, string[]>()
  readonly #entries = new Map<string, Entry>()
  #isClosed = false

  constructor(path: string | undefined, log: Log, lookUp = resolveName) {
    this.#file =
      path === undefined ? undefined : new CacheFile(path, 'the cache of names', FORMAT, log)
    this.#log = log
    this.#lookUp = lookUp
  }

  /** Never fails. */
  async load(): Promise<void> {
    for (const entry of (await this.#file?.load())?.names ?? [])
      putLatest(this.#entries, entry.name, entry)
  }

  readonly resolve: Resolve = async (name) => {
    const lookup = this.#lookUp(name).then((found) => {
      const resolved = found.slice(0, ADDRESSES_PER_NAME_MAX).map(({ address }) => address)
      putLatest(this.#answers, name, resolved)
      const entry = this.#entries.get(name)
      if (entry !== undefined) this.#store({ ...entry, resolved })
      return found
    })
    const known = this.#entries.get(name)
    if (known === undefined) return lookup
    let timer: NodeJS.Timeout | undefined
    const late = new Promise<undefined>((resolve) => {
      timer = setTimeout(resolve, LOOKUP_WAIT_MS, undefined).unref()
    })
    const found = await Promise.race([lookup.catch(() => undefined), late])
    clearTimeout(timer)
    if (found !== undefined) return found
    const addresses = [...new Set([...known.resolved, known.worked])]
    this.#log.debug({ host: name, addresses }, 'name not resolved; using its last addresses')
    return addresses.map((address) => ({ address, family: isIP(address) }))
  }

  /** A socket to this name, at this IP address, carries a link. */
  onLinked(name: string, worked: string): void {
    if (isIP(name) !== 0) return
    const resolved = this.#answers.get(name) ?? this.#entries.get(name)?.resolved ?? []
    this.#store({ name, resolved, worked })
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#file?.flush()
  }

  #store(entry: Entry): void {
    const before = this.#entries.get(entry.name)
    putLatest(this.#entries, entry.name, entry)
    if (this.#isClosed || (before !== undefined && contentOf(before) === contentOf(entry))) return
    this.#file?.save({ version: 1, names: [...this.#entries.values()] })
  }
}

/** Ignores the order of an answer, which round-robin DNS changes each time. */
function contentOf({ resolved, worked }: Entry): string {
  return [worked, ...resolved.toSorted()].join()
}

function putLatest<T>(byName: Map<string, T>, name: string, value: T): void {
  byName.delete(name)
  byName.set(name, value)
  const [oldest = ''] = byName.keys()
  if (byName.size > NAMES_MAX) byName.delete(oldest)
}
