/** What `hearsay help TOPIC` explains beside the commands. */
import { readFileSync } from 'node:fs'
import path from 'node:path'

import { PACKAGE_ROOT } from '../../package-root.ts'
import { explainErrorCode, errorCodesTopic } from './codes.ts'
import { configTopic } from './config.ts'
import { exitCodesTopic } from './exit-codes.ts'
import { metricsTopic } from './metrics.ts'

/** Where the build puts the topics that it makes from the manual. */
export const HELP_DIR = path.join(PACKAGE_ROOT, 'dist/help')

interface Topic {
  about: string
  /** The pages in `docs` whose marked sections make the text, in this order; or a function that makes it from the code. */
  source: readonly string[] | (() => string)
  /** Related topics and commands. */
  seeAlso: readonly string[]
  /** Other words by which people look for it. */
  words: readonly string[]
}

export const TOPICS: Record<string, Topic> = {
  consistency: {
    about: 'eventual consistency: what reads and writes guarantee',
    source: ['concepts/consistency.md'],
    seeAlso: ['partitions', 'crdt', 'siblings', 'completeness', 'deletes', 'repair'],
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
    source: ['concepts/consistency.md'],
    seeAlso: ['consistency', 'crdt', 'clocks', 'get', 'put'],
    words: ['sibling', 'concurrent', 'conflict', 'conflicts', 'merge'],
  },
  crdt: {
    about: 'data types, and how they merge',
    source: ['concepts/data-types.md'],
    seeAlso: ['siblings', 'deletes', 'expiry', 'incr', 'hset', 'sadd', 'zadd', 'rpush', 'batch'],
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
    source: ['concepts/consistency.md'],
    seeAlso: ['consistency', 'crdt', 'siblings', 'repair'],
    words: ['partition', 'split-brain', 'netsplit', 'offline', 'cap', 'availability'],
  },
  completeness: {
    about: 'why a missing key may still exist',
    source: ['concepts/consistency.md'],
    seeAlso: ['consistency', 'status', 'ready'],
    words: ['complete', 'syncing', 'missing'],
  },
  order: {
    about: 'whole writes in their order, and the exceptions',
    source: ['concepts/order.md'],
    seeAlso: ['consistency', 'batch', 'watch'],
    words: ['ordering', 'atomic', 'atomicity', 'catching-up'],
  },
  expiry: {
    about: 'TTLs: leases, presence, caches',
    source: ['concepts/expiry.md'],
    seeAlso: ['put', 'expire', 'register', 'watch', 'clocks'],
    words: ['ttl', 'expire', 'expires', 'expired', 'expiration', 'lease', 'leases'],
  },
  deletes: {
    about: 'deletes, corruption, backups',
    source: ['concepts/consistency.md', 'operating/backup.md', 'operating/storage.md'],
    seeAlso: ['consistency', 'del', 'backup', 'restore', 'verify', 'removals'],
    words: [
      'deleted',
      'undelete',
      'undo',
      'recover',
      'tombstone',
      'tombstones',
      'damage',
      'corruption',
    ],
  },
  clocks: {
    about: 'timestamps, expiry, clock skew',
    source: ['concepts/consistency.md'],
    seeAlso: ['siblings', 'expiry', 'config'],
    words: ['clock', 'time', 'timestamp', 'timestamps', 'ntp', 'skew'],
  },
  repair: {
    about: 'gossip and anti-entropy',
    source: ['concepts/consistency.md', 'operating/monitoring.md'],
    seeAlso: ['consistency', 'monitoring', 'config'],
    words: ['sync', 'gossip', 'anti-entropy', 'antientropy', 'replication', 'merkle'],
  },
  leaves: {
    about: 'devices that hold only the maps that they are granted',
    source: ['concepts/maps.md', 'operating/troubleshooting.md'],
    seeAlso: ['maps', 'roster', 'membership', 'append', 'forward'],
    words: ['leaf', 'device', 'devices', 'edge'],
  },
  maps: {
    about: 'named maps: how to choose one, grants, sizes',
    source: ['concepts/maps.md'],
    seeAlso: ['leaves', 'map', 'fleet', 'capacity'],
    words: ['named-maps', 'grant', 'grants', 'namespace', 'namespaces'],
  },
  queries: {
    about: 'ranges, folders and filters of listings',
    source: ['guides/queries.md'],
    seeAlso: ['list', 'zrange', 'export'],
    words: ['query', 'filter', 'filters', 'range', 'pagination'],
  },
  append: {
    about: 'log lines and readings: one key for each',
    source: ['guides/append.md'],
    seeAlso: ['forward', 'leaves', 'queries'],
    words: ['readings', 'journal', 'journald', 'journalctl'],
  },
  forward: {
    about: 'deliver an outbox to PostgreSQL, a URL or a command',
    source: ['guides/forward.md'],
    seeAlso: ['append', 'leaves', 'maps'],
    words: ['forwarding', 'outbox', 'postgres', 'postgresql'],
  },
  redis: {
    about: 'Redis clients',
    source: ['reference/redis.md'],
    seeAlso: ['consistency', 'crdt', 'config', 'import'],
    words: ['valkey', 'resp', 'redis-cli', 'lua', 'pubsub', 'pub/sub'],
  },
  join: {
    about: 'start a fleet, and add a machine',
    source: ['operating/setup.md'],
    seeAlso: ['roster', 'membership', 'networks', 'security', 'connect', 'members', 'remove'],
    words: ['joining', 'fleet', 'cluster', 'bootstrap', 'machine', 'machines', 'node', 'peer'],
  },
  roster: {
    about: 'signed membership: tickets and the admin key',
    source: ['operating/setup.md', 'operating/backup.md'],
    seeAlso: ['fleet', 'join', 'membership', 'leaves'],
    words: ['ticket', 'tickets', 'invite', 'admin-key'],
  },
  membership: {
    about: 'stop, remove and replace machines',
    source: ['operating/membership.md'],
    seeAlso: ['members', 'leave', 'remove', 'roster', 'backup'],
    words: ['replace', 'revoke', 'decommission'],
  },
  networks: {
    about: 'addresses, NAT, hubs, slow links',
    source: ['operating/networks.md'],
    seeAlso: ['join', 'connect', 'troubleshooting'],
    words: ['network', 'nat', 'firewall', 'hub', 'hubs', 'metered'],
  },
  backup: {
    about: 'backups, lost disks, deleted keys',
    source: ['operating/backup.md'],
    seeAlso: ['restore', 'verify', 'membership', 'deletes'],
    words: ['backups', 'snapshot'],
  },
  capacity: {
    about: 'memory and disk, and what happens when they are full',
    source: ['operating/capacity.md'],
    seeAlso: ['maps', 'expiry', 'config'],
    words: ['memory', 'disk', 'sizing'],
  },
  upgrade: {
    about: 'rolling upgrades and rollback',
    source: ['operating/upgrade.md'],
    seeAlso: ['backup', 'remove', 'config'],
    words: ['upgrades', 'upgrading', 'update', 'rollback', 'downgrade'],
  },
  systemd: {
    about: 'run the daemon as a service',
    source: ['operating/deploy.md'],
    seeAlso: ['join', 'monitoring', 'containers'],
    words: ['service', 'systemctl'],
  },
  containers: {
    about: 'Docker, Compose, Kubernetes',
    source: ['operating/deploy.md'],
    seeAlso: ['join', 'monitoring', 'config', 'upgrade'],
    words: ['container', 'docker', 'podman', 'compose', 'kubernetes', 'k8s', 'sidecar', 'deploy'],
  },
  security: {
    about: 'who may join, read and write',
    source: ['operating/setup.md', 'operating/membership.md'],
    seeAlso: ['config', 'fleet', 'remove', 'network-key', 'allow'],
    words: ['secret', 'password', 'permissions', 'access', 'auth', 'encryption', 'tls'],
  },
  config: {
    about: 'settings, profiles, all defaults',
    source: configTopic,
    seeAlso: ['security', 'clocks', 'repair'],
    words: ['configuration', 'settings', 'environment', 'defaults', 'profiles', 'yaml'],
  },
  monitoring: {
    about: 'status, top, doctor, Prometheus, probes, logs',
    source: ['operating/monitoring.md'],
    seeAlso: ['members', 'leaves', 'top', 'doctor', 'status', 'metrics', 'troubleshooting'],
    words: ['monitor', 'prometheus', 'probes', 'health', 'log', 'logs', 'alerts'],
  },
  troubleshooting: {
    about: 'symptoms, causes and remedies',
    source: ['operating/troubleshooting.md'],
    seeAlso: ['doctor', 'monitoring', 'codes'],
    words: ['troubleshoot', 'problems'],
  },
  glossary: {
    about: 'the terms of hearsay',
    source: ['concepts/glossary.md'],
    seeAlso: ['consistency', 'leaves', 'maps'],
    words: ['terms', 'terminology'],
  },
  metrics: {
    about: 'every metric',
    source: metricsTopic,
    seeAlso: ['monitoring'],
    words: ['metric'],
  },
  codes: {
    about: 'every error code, and what to do',
    source: errorCodesTopic,
    seeAlso: ['exit-codes'],
    words: ['code', 'error', 'errors'],
  },
  'exit-codes': {
    about: 'exit codes of both programs',
    source: exitCodesTopic,
    seeAlso: ['codes'],
    words: ['exit', 'exit-code'],
  },
}

/** The text for the name of a topic, one of its words, or an error code, in any case. */
export function topicText(word: string): string | undefined {
  const wanted = word.toLowerCase()
  const found = Object.entries(TOPICS).find(
    ([name, { words }]) => name === wanted || words.includes(wanted),
  )
  if (found === undefined) return explainErrorCode(word)?.trimStart()
  const [name, { source, seeAlso }] = found
  const text =
    typeof source === 'function'
      ? source().trimStart()
      : readFileSync(path.join(HELP_DIR, `${name}.txt`), 'utf8')
  return `${text}\nSEE ALSO\n  hearsay help ${seeAlso.join(', ')}\n`
}
