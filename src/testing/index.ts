/**
 * `hearsay/testing`: real daemons for the tests of an application. They run in a child process, so the module loader, the fake
 * timers and the threads of a test runner do not affect them.
 */
import { setMaxListeners } from 'node:events'
import { connect, HearsayError } from '../client/index.ts'
import type { Client } from '../client/index.ts'
import { HostProcess } from './host-process.ts'
import type { FleetOptions, LeafOptions } from './messages.ts'

export type { FleetOptions, LeafOptions }

/** Each member is connected to all others. */
const DAEMONS_MAX = 16

export interface Fleet<Name extends string = string> {
  /** A client of each member for `default`, and of each leaf for its own map, or else the first that it writes or reads. Its `socket` is for an application that connects by itself. */
  readonly clients: Readonly<Record<Name, Client>>
  /** Cuts each group of daemons off from all others. Those that no group names stay together. It replaces an earlier partition. */
  partition(...groups: readonly (readonly Name[])[]): Promise<void>
  /** Resolves when all daemons are connected again. Their data may still differ. */
  heal(): Promise<void>
  /** Resolves when each daemon has every earlier write of those that it can reach. Throws NOT_CONVERGED after a minute. */
  converged(): Promise<void>
  /** Ends the daemons and their `clients`, with all calls and watches, and deletes the data. The end of this process does the same. */
  stop(): Promise<void>
}

/** Starts a member for each name, and the leaves, with empty maps, on free loopback ports. Resolves when all are connected and ready. */
export async function startFleet<const Member extends string, const Leaf extends string = never>(
  members: readonly Member[],
  options: FleetOptions<Leaf> = {},
): Promise<Fleet<Member | Leaf>> {
  type Name = Member | Leaf
  checkOptions(options)
  const names = isListOfNames(members) ? [...members, ...Object.keys(options.leaves ?? {})] : []
  if (names.length === 0 || names.length > DAEMONS_MAX || new Set(names).size < names.length)
    throw new TypeError(
      `startFleet takes an array of 1 to ${DAEMONS_MAX} different names, leaves included`,
    )
  const leaves = Object.values<LeafOptions>(options.leaves ?? {})
  const host = new HostProcess()
  const stopped = new AbortController()
  // All clients listen to it while they connect.
  setMaxListeners(0, stopped.signal)
  const { signal } = stopped
  try {
    const sockets = await host.ask({ type: 'start', names: members, ...options })
    // The environment may name the map of a daemon outside of the test.
    const clients = await Promise.all(
      sockets.map((socket, at) =>
        connect({ socket, map: firstMapOf(leaves[at - members.length]), signal }),
      ),
    )
    return {
      clients: Object.fromEntries(names.map((name, at) => [name, clients[at]!])) as Record<
        Name,
        Client
      >,
      async partition(...groups) {
        await host.ask({ type: 'connect', groups: completeGroups(names, groups) })
      },
      async heal() {
        await host.ask({ type: 'connect', groups: [names] })
      },
      async converged() {
        await host.ask({ type: 'converge' })
      },
      stop() {
        stopped.abort(new HearsayError('NO_DAEMON', 'the fleet of this client was stopped'))
        return host.stop()
      },
    }
  } catch (error) {
    await host.stop()
    throw error
  }
}

function firstMapOf({ ownMap = false, read = [], write = [] }: LeafOptions = {}): string {
  return ownMap ? 'own' : (write[0] ?? read[0] ?? 'default')
}

function checkOptions({ maps, leaves = {}, ...unknown }: FleetOptions): void {
  const isMaps = (names: unknown = []): boolean =>
    Array.isArray(names) && (names.length === 0 || isListOfNames(names))
  const isLeaf = ({ ownMap = false, read, write, ...more }: LeafOptions): boolean =>
    typeof ownMap === 'boolean' && isMaps(read) && isMaps(write) && Object.keys(more).length === 0
  if (isMaps(maps) && Object.values(leaves).every(isLeaf) && Object.keys(unknown).length === 0)
    return
  throw new TypeError(
    "the options of startFleet are such as { maps: ['a'], leaves: { shop: { ownMap: true, read: ['a'], write: [] } } }",
  )
}

function isListOfNames(names: unknown): boolean {
  return Array.isArray(names) && names.length > 0 && names.every((one) => typeof one === 'string')
}

/** Adds the group of the daemons that are not named. */
function completeGroups(
  names: readonly string[],
  groups: readonly (readonly string[])[],
): (readonly string[])[] {
  if (!groups.every(isListOfNames))
    throw new TypeError("partition takes arrays of names, as in partition(['a'], ['b', 'c'])")
  const rest = new Set(names)
  for (const name of groups.flat()) {
    if (rest.delete(name)) continue
    const fault = names.includes(name) ? 'is named twice' : `is not one of ${names.join(', ')}`
    throw new HearsayError('BAD_ARGUMENT', `partition: ${name} ${fault}`)
  }
  const all = rest.size === 0 ? [...groups] : [...groups, [...rest]]
  if (all.length > 1) return all
  throw new HearsayError(
    'BAD_ARGUMENT',
    'partition: all daemons are in one group, so nothing is cut',
  )
}
