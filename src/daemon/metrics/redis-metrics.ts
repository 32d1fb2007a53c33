/** The metrics about Redis clients. Their labels come from the status, so each entry makes its own samples. */
import type { RedisStatus } from '../../api/daemon.ts'

const SECOND_MS = 1000

export interface Sample {
  labels: Record<string, string | number>
  value: number
  /** If it is not the name of the entry. */
  metricName?: string
}

export interface RedisMetric {
  name: string
  type: 'gauge' | 'counter' | 'histogram'
  /** For `hearsay help metrics`. */
  label?: string
  help: string
  read: (redis: RedisStatus) => Sample[]
}

const singleSample = (value: number): Sample[] => [{ labels: {}, value }]
const LATENCY = 'hearsay_redis_latency_seconds'

export const REDIS_METRICS: readonly RedisMetric[] = [
  {
    name: 'hearsay_redis_clients',
    type: 'gauge',
    help: 'Connected Redis clients.',
    read: ({ clients }) => singleSample(clients),
  },
  {
    name: 'hearsay_redis_connections_total',
    type: 'counter',
    help: 'Accepted connections of Redis clients.',
    read: ({ connections }) => singleSample(connections),
  },
  {
    name: 'hearsay_redis_connections_rejected_total',
    type: 'counter',
    help: 'Connections rejected because too many Redis clients were connected.',
    read: ({ rejectedConnections }) => singleSample(rejectedConnections),
  },
  {
    name: 'hearsay_redis_commands_total',
    type: 'counter',
    label: 'command',
    help: 'Redis commands that ran, also inside transactions and scripts.',
    read: ({ commands }) =>
      commands.map(({ command, calls }) => ({ labels: { command }, value: calls })),
  },
  {
    name: 'hearsay_redis_command_errors_total',
    type: 'counter',
    label: 'command',
    help: 'Error replies to Redis commands that hearsay has.',
    read: ({ commands }) =>
      commands.map(({ command, errors }) => ({ labels: { command }, value: errors })),
  },
  {
    name: 'hearsay_redis_command_seconds_total',
    type: 'counter',
    label: 'command',
    help: 'Sum of the latencies of a Redis command.',
    read: ({ commands }) =>
      commands.map(({ command, totalMs }) => ({ labels: { command }, value: totalMs / SECOND_MS })),
  },
  {
    name: LATENCY,
    type: 'histogram',
    label: 'kind',
    help: 'Latency of a Redis command until its reply is ready, including fsync. Kinds: read, write, transaction, script, other.',
    read: ({ latency }) =>
      latency.flatMap(({ kind, buckets, count, totalMs }): Sample[] => [
        ...[...buckets, { ms: Infinity, count }].map(({ ms, count: value }) => ({
          metricName: `${LATENCY}_bucket`,
          labels: { kind, le: ms === Infinity ? '+Inf' : Number((ms / SECOND_MS).toFixed(6)) },
          value,
        })),
        { metricName: `${LATENCY}_sum`, labels: { kind }, value: totalMs / SECOND_MS },
        { metricName: `${LATENCY}_count`, labels: { kind }, value: count },
      ]),
  },
  {
    name: 'hearsay_redis_refused_total',
    type: 'counter',
    label: 'command',
    help: 'Redis commands that were unknown, or refused for a limit, a setting or the password. "hearsay doctor" says what to do.',
    read: ({ refused }) =>
      refused.map(({ command, count }) => ({ labels: { command }, value: count })),
  },
  {
    name: 'hearsay_redis_nx_conflicts_total',
    type: 'counter',
    help: 'Successful SET NX that met a different concurrent value: a lock had two holders.',
    read: ({ nxConflicts }) => singleSample(nxConflicts.count),
  },
]
