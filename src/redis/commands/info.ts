/** INFO: lines of `name:value` in sections, for monitors and libraries. A field that has no true value here is left out. */
import { arch, release, type } from 'node:os'
import type { OrderState } from '../../api/daemon.ts'
import { DATABASE_COUNT } from '../../core/data-types/index.ts'
import type { Arguments } from './arguments.ts'
import type { Caller, Shared } from './command.ts'
import { aggregateReply } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'

/** The version that libraries see. Replies and errors are those of this version. */
export const REDIS_VERSION = '7.0.15'
export const EVICTION_POLICY = 'noeviction'

const DAY_MS = 86_400_000

type Fields = Record<string, string | number>
type Section = (shared: Shared, order: OrderState) => Fields

const SECTIONS: Readonly<Record<string, Section>> = {
  Server: ({ about, since, tcpPort }) => ({
    redis_version: REDIS_VERSION,
    redis_mode: 'standalone',
    hearsay_version: about.version,
    hearsay_name: about.name,
    hearsay_peer_id: about.peerId,
    os: `${type()} ${release()} ${arch()}`,
    process_id: process.pid,
    tcp_port: tcpPort,
    uptime_in_seconds: Math.floor((Date.now() - since) / 1000),
    uptime_in_days: Math.floor((Date.now() - since) / DAY_MS),
  }),
  Clients: ({ clients, clientsMax }) => ({
    connected_clients: clients.size,
    maxclients: clientsMax,
    blocked_clients: [...clients.values()].filter(({ isBlocked }) => isBlocked).length,
  }),
  Memory: ({ memoryBytes, driver, backlogs, scripts }) => {
    const rss = process.memoryUsage.rss()
    return {
      ...formatMemoryFields('used_memory', rss),
      ...formatMemoryFields('used_memory_rss', rss),
      ...formatMemoryFields(
        'used_memory_peak',
        Math.max(rss, process.resourceUsage().maxRSS * 1024),
      ),
      used_memory_dataset: driver.map.bytes,
      ...formatMemoryFields('maxmemory', memoryBytes),
      maxmemory_policy: EVICTION_POLICY,
      number_of_cached_scripts: scripts.count,
      mem_clients_normal: backlogs.replies.taken + backlogs.commands.taken,
    }
  },
  Persistence: ({ isLoading }) => ({ loading: isLoading() ? 1 : 0, aof_enabled: 1 }),
  Stats: ({ stats, subscriptions, messages }) => ({
    total_connections_received: stats.connections,
    total_commands_processed: stats.commands,
    total_net_input_bytes: stats.inputBytes,
    total_net_output_bytes: stats.outputBytes,
    rejected_connections: stats.rejectedConnections,
    evicted_keys: 0,
    keyspace_hits: stats.lookups.hits,
    keyspace_misses: stats.lookups.misses,
    pubsub_channels: subscriptions.channelCount,
    pubsubshard_channels: subscriptions.subscriberCounts('shards').size,
    pubsub_patterns: subscriptions.patternCount,
    total_error_replies: stats.errorReplies,
    hearsay_messages_sent: messages.counters.sent,
    hearsay_messages_received: messages.counters.received,
    hearsay_messages_dropped: messages.counters.dropped,
  }),
  Replication: ({ wasRemoved }, order) => ({
    role: 'master',
    connected_slaves: 0,
    hearsay_order: order,
    hearsay_removed: wasRemoved() ? 1 : 0,
  }),
  CPU: () => {
    const { system, user } = process.cpuUsage()
    return { used_cpu_sys: (system / 1e6).toFixed(6), used_cpu_user: (user / 1e6).toFixed(6) }
  },
  Commandstats: ({ stats }) =>
    Object.fromEntries(
      Array.from(stats.byCommand.all, ([name, { calls, us, rejected, failed }]) => [
        `cmdstat_${name}`,
        `calls=${calls},usec=${Math.round(us)},usec_per_call=${(us / Math.max(1, calls)).toFixed(2)},rejected_calls=${rejected},failed_calls=${failed}`,
      ]),
    ),
  Cluster: () => ({ cluster_enabled: 0 }),
  Keyspace: ({ driver }) => {
    const { keyCounts } = driver.map
    const now = Date.now()
    const fields: Fields = {}
    for (let database = 0; database < DATABASE_COUNT; database++) {
      const keys = keyCounts.visible(database, now)
      if (keys === 0) continue
      const expires = keyCounts.expiring(database, now)
      const ttl = Math.round(keyCounts.averageTtl(database, now))
      fields[`db${database}`] = `keys=${keys},expires=${expires},avg_ttl=${ttl}`
    }
    return fields
  },
}

const UNITS = ['B', 'K', 'M', 'G', 'T']

/** Two INFO fields for a memory size: in bytes, and human-readable (`1.50M`). */
function formatMemoryFields(name: string, bytes: number): Fields {
  const power = Math.min(Math.floor(Math.log2(bytes) / 10), UNITS.length - 1)
  return {
    [name]: bytes,
    [`${name}_human`]: `${(bytes / 1024 ** power).toFixed(2)}${UNITS[power]}`,
  }
}

/** `order`: inside a transaction or a script, the verdict on what that reads. */
export function info(
  { shared }: Caller,
  args: Arguments,
  order = shared.driver.map.watermarks.verdict,
): Reply {
  const names = new Set(args.texts(1).map((name) => name.toLowerCase()))
  const isPlain = names.size === 0 || names.has('') || names.has('default')
  const isAll = names.has('all') || names.has('everything')
  const sections = Object.entries(SECTIONS)
    .filter(
      ([name]) => (isPlain && name !== 'Commandstats') || isAll || names.has(name.toLowerCase()),
    )
    .map(([name, section]) => formatInfoSection(name, section(shared, order)))
  return aggregateReply('text', [sections.join('\r\n')])
}

function formatInfoSection(name: string, fields: Fields): string {
  const lines = Object.entries(fields).map(([field, value]) => `${field}:${value}\r\n`)
  return `# ${name}\r\n${lines.join('')}`
}
