/** The part of the daemon's status about Redis clients, for `doctor` and the metrics. */
import type { RedisStatus } from '../../api/status.ts'
import type { ServerState } from '../server-state.ts'
import { sum } from '../../util/sum.ts'

/** Powers of two of microseconds: from 64 µs to 4 s. */
const POWERS = [6, 8, 10, 12, 14, 16, 18, 20, 22]

export function redisStatusOf(serverState: ServerState): RedisStatus {
  const { stats, commands } = serverState
  const all = [...stats.byCommand.all]
  const kindOf = (name: string): string => {
    const { does } = commands[name]!
    if (name === 'exec') return 'transaction'
    return does === 'scan' ? 'read' : does === 'connection' ? 'other' : does
  }
  const latency = ['read', 'write', 'transaction', 'script', 'other'].map((kind) => {
    const own = all.filter(([name]) => kindOf(name) === kind).map(([, stat]) => stat)
    const within = (power: number): number =>
      sum(own.map(({ buckets }) => sum(buckets.subarray(0, power + 1))))
    return {
      kind,
      count: within(Infinity),
      totalMs: sum(own.map(({ us }) => us)) / 1000,
      buckets: POWERS.map((power) => ({ ms: 2 ** power / 1000, count: within(power) })),
    }
  })
  return {
    clients: serverState.clients.size,
    connections: stats.connections,
    rejectedConnections: stats.rejectedConnections,
    commands: all.map(([name, { calls, failed, rejected, us }]) => ({
      command: name.replace('|', ' ').toUpperCase(),
      calls,
      errors: failed + rejected,
      totalMs: us / 1000,
    })),
    latency: latency.filter(({ count }) => count > 0),
    refused: serverState.refusals.countsByCommand,
    nxConflicts: serverState.claims.conflicts,
  }
}
