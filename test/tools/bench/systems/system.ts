/** What every system must offer, so that the benchmark can do the same work on each. */
import type { Metered } from '../meter.ts'

export const KEY_BYTES = 16
export const VALUE_BYTES = 256
/** The size of a key and its value together. */
export const PAIR_BYTES = KEY_BYTES + VALUE_BYTES

export interface Put {
  /** Text with KEY_BYTES bytes. */
  key: string
  value: Uint8Array
}

/** A connection for writing that stays open. */
export interface Writer {
  /** Resolves when the system has acknowledged the write. Many writes may be in progress. */
  put(put: Put): Promise<void>
  close(): Promise<void>
}

export interface Node extends Metered {
  /** Whether this node accepts writes. */
  readonly writable: boolean
  writer(): Promise<Writer>
  /** Calls `changed` for each changed key, from when this resolves until the returned function is called. */
  watch(changed: (key: string) => void): Promise<() => void>
  /** How many keys this node has, or undefined if it does not answer. */
  keys(): Promise<number | undefined>
  /** How many of these keys it lacks. Only a system that can roll back acknowledged writes has this. */
  lost?(keys: readonly string[]): Promise<number>
  /** Absent where no node leads, or the first one always does. */
  isLeader?(): Promise<boolean>
  /** Whether a copy that has all keys is also on its disk. Absent where that is always so. */
  isDurable?(): Promise<boolean>
  /** Stops it cleanly. */
  stop(): Promise<void>
  /** Starts it again, and does not wait until it answers. */
  launch(): void
  readonly data: string
  /** Where it answers Redis clients, if it does. */
  readonly redisSocket?: string
}

export interface Cluster<N extends Node = Node> {
  readonly nodes: N[]
  /**
   * Starts an empty node that copies the data of the others, and does not wait until it answers.
   * It is not among `nodes`. Only hearsay and Redis have this.
   */
  join?(): Promise<N>
  close(): Promise<void>
}

/** Where a node runs. */
export interface Host {
  address: string
  /** The command prefix that starts a program there. */
  wrap: readonly string[]
}

export const LOOPBACK: Host = { address: '127.0.0.1', wrap: [] }

export function onLoopback(count: number, wrap: readonly string[] = []): Host[] {
  return Array.from({ length: count }, () => ({ ...LOOPBACK, wrap }))
}

export interface System {
  readonly name: string
  readonly version: string
  /** What an acknowledged write survives. */
  readonly durability: string
  /** Whether it is a build of hearsay. Another build takes part wherever any rival does. */
  readonly isHearsay?: boolean
  /** The checkout of another build. */
  readonly root?: string
  /** Starts a fleet in which all nodes know each other. */
  open(count: number): Promise<Cluster>
  /** The same, with one node on each host. */
  openOn?(hosts: readonly Host[]): Promise<Cluster>
}

/** Waits until the fleet of these nodes is ready. If that fails, all nodes are stopped. */
export async function clusterOf<N extends Node>(
  nodes: N[],
  ready: () => Promise<void>,
): Promise<Cluster<N>> {
  const close = async (): Promise<void> => {
    await Promise.all(nodes.map((node) => node.stop()))
  }
  try {
    await ready()
  } catch (error) {
    await close()
    throw error
  }
  return { nodes, close }
}

const POLL_MS = 5
/** Asking uses CPU time on both sides. So the longer it takes, the less often it asks. */
const POLL_SHARE = 0.01

/** Waits until `holds` returns true. It notices this at most 5 ms later, or a hundredth of the time that it has waited. */
export async function waitFor(
  what: string,
  holds: () => Promise<boolean>,
  waitMs = 10 * 60_000,
): Promise<void> {
  const begun = performance.now()
  while (!(await holds())) {
    const waited = performance.now() - begun
    if (waited > waitMs) throw new Error(`no ${what} in time`)
    await new Promise((resolve) => setTimeout(resolve, Math.max(POLL_MS, waited * POLL_SHARE)))
  }
}

export async function allHold(nodes: readonly Node[], keys: number): Promise<void> {
  await Promise.all(
    nodes.map((node) => waitFor(`${keys} keys`, async () => (await node.keys()) === keys)),
  )
}

/** How many keys a node has that answers. */
export async function keysOf(node: Node): Promise<number> {
  const keys = await node.keys()
  if (keys === undefined) throw new Error(`${node.name} does not answer`)
  return keys
}

/** Puts of new keys. `prefix` makes them different from all other keys. */
export function* newPuts(prefix: string, count: number, valueBytes = VALUE_BYTES): Generator<Put> {
  for (let i = 0; i < count; i++) {
    const key = `${prefix}${String(i).padStart(KEY_BYTES - prefix.length, '0')}`
    yield { key, value: value(i, valueBytes) }
  }
}

const POOL_BYTES = 1 << 20
/** Half text and half random, so that it compresses like a value with an id or a signature. */
const pool = Buffer.alloc(POOL_BYTES)
for (let i = 0, state = 1; i < POOL_BYTES; i++) {
  state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
  // Only printable characters, so that every protocol accepts it as text.
  pool[i] = i % 64 < 32 ? 33 + ((state >>> 24) % 94) : 97 + (i % 7)
}

export function value(number: number, bytes = VALUE_BYTES): Uint8Array {
  const from = (Math.imul(number, 7919) >>> 0) % (POOL_BYTES - bytes)
  return pool.subarray(from, from + bytes)
}

/** Runs `run` for every item of `work`, with at most `most` at a time. */
export async function inFlight<T>(
  most: number,
  work: Iterable<T>,
  run: (one: T) => Promise<void>,
): Promise<void> {
  const rest = work[Symbol.iterator]()
  const lane = async (): Promise<void> => {
    for (let next = rest.next(); next.done !== true; next = rest.next()) await run(next.value)
  }
  await Promise.all(Array.from({ length: most }, lane))
}

/** Writes with at most `most` unacknowledged puts. Returns how many milliseconds each took. */
export async function writeAll(
  writer: Writer,
  puts: Iterable<Put>,
  most: number,
): Promise<number[]> {
  const waits: number[] = []
  await inFlight(most, puts, async (put) => {
    const from = performance.now()
    await writer.put(put)
    waits.push(performance.now() - from)
  })
  return waits
}

/** Writes over a new connection. */
export async function fill(node: Node, puts: Iterable<Put>, most = 64): Promise<void> {
  const writer = await node.writer()
  await writeAll(writer, puts, most)
  await writer.close()
}
