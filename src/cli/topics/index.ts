/**
 * What `hearsay help TOPIC` explains beside the commands. Texts that are put together are made only when asked for; `words` are
 * what people look for there.
 */
import { clocks } from './clocks.ts'
import { codeText, codes } from './codes.ts'
import { completeness } from './completeness.ts'
import { config } from './config.ts'
import { consistency } from './consistency.ts'
import { containers } from './containers.ts'
import { crdt } from './crdt.ts'
import { deletes } from './deletes.ts'
import { exitCodes } from './exit-codes.ts'
import { expiry } from './expiry.ts'
import { join } from './join.ts'
import { metrics } from './metrics.ts'
import { monitoring } from './monitoring.ts'
import { partitions } from './partitions.ts'
import { redis } from './redis.ts'
import { repair } from './repair.ts'
import { security } from './security.ts'
import { siblings } from './siblings.ts'
import { upgrade } from './upgrade.ts'

interface Topic {
  about: string
  text: string | (() => string)
  words: readonly string[]
}

export const TOPICS: Record<string, Topic> = {
  consistency: {
    about: 'eventual consistency: what reads and writes guarantee',
    text: consistency,
    words: [
      'consistent',
      'eventual',
      'guarantees',
      'promises',
      'durability',
      'lock',
      'locks',
      'transactions',
    ],
  },
  siblings: {
    about: 'conflicts: concurrent values of one key',
    text: siblings,
    words: ['sibling', 'concurrent', 'conflict', 'conflicts', 'merge'],
  },
  crdt: {
    about: 'data types, and how they merge',
    text: crdt,
    words: [
      'crdts',
      'types',
      'data-types',
      'kinds',
      'counter',
      'counters',
      'hash',
      'hashes',
      'sets',
    ],
  },
  partitions: {
    about: 'during and after a network partition',
    text: partitions,
    words: ['partition', 'split-brain', 'netsplit', 'offline', 'cap', 'availability'],
  },
  completeness: {
    about: 'why a missing key may still exist',
    text: completeness,
    words: ['complete', 'syncing', 'missing'],
  },
  expiry: {
    about: 'TTLs: leases, presence, caches',
    text: expiry,
    words: ['ttl', 'expire', 'expires', 'expired', 'expiration', 'lease', 'leases'],
  },
  deletes: {
    about: 'deletes, corruption, backups',
    text: deletes,
    words: [
      'deleted',
      'undelete',
      'undo',
      'recover',
      'tombstone',
      'tombstones',
      'damage',
      'corruption',
      'backups',
    ],
  },
  clocks: {
    about: 'timestamps, expiry, clock skew',
    text: clocks,
    words: ['clock', 'time', 'timestamp', 'timestamps', 'ntp', 'skew'],
  },
  repair: {
    about: 'gossip and anti-entropy',
    text: repair,
    words: ['sync', 'gossip', 'anti-entropy', 'antientropy', 'replication', 'merkle'],
  },
  redis: {
    about: 'Redis clients',
    text: redis,
    words: ['valkey', 'resp', 'redis-cli', 'lua', 'pubsub', 'pub/sub'],
  },
  join: {
    about: 'add a machine to a fleet',
    text: join,
    words: ['joining', 'fleet', 'cluster', 'bootstrap', 'machine', 'machines', 'node', 'peer'],
  },
  upgrade: {
    about: 'rolling upgrades and rollback',
    text: upgrade,
    words: ['upgrades', 'upgrading', 'update', 'rollback', 'downgrade'],
  },
  containers: {
    about: 'Docker, Compose, Kubernetes',
    text: containers,
    words: ['container', 'docker', 'podman', 'compose', 'kubernetes', 'k8s', 'sidecar', 'deploy'],
  },
  security: {
    about: 'who may join, read and write',
    text: security,
    words: ['secret', 'password', 'permissions', 'access', 'auth', 'encryption', 'tls'],
  },
  config: {
    about: 'settings, profiles, all defaults',
    text: config,
    words: ['configuration', 'settings', 'environment', 'defaults', 'profiles', 'yaml'],
  },
  monitoring: {
    about: 'status, top, doctor, Prometheus, systemd',
    text: monitoring,
    words: ['monitor', 'prometheus', 'systemd', 'health', 'log', 'logs', 'alerts'],
  },
  metrics: { about: 'every metric', text: metrics, words: ['metric'] },
  codes: {
    about: 'every error code, and what to do',
    text: codes,
    words: ['code', 'error', 'errors'],
  },
  'exit-codes': {
    about: 'exit codes of both programs',
    text: exitCodes,
    words: ['exit', 'exit-code'],
  },
}

/** Of a topic, of one of its words, or of an error code; capitals do not count. */
export function topicText(name: string): string | undefined {
  const wanted = name.toLowerCase()
  const text =
    TOPICS[wanted]?.text ??
    Object.values(TOPICS).find(({ words }) => words.includes(wanted))?.text ??
    codeText(name)
  return (typeof text === 'function' ? text() : text)?.trimStart()
}
