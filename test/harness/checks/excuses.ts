/**
 * Every condition under which a checker accepts what its property forbids, or does not judge it.
 *
 * An excuse is a limit of the product, so a page for users states it. It follows from a fault that the harness has injected, never from
 * a report of the product alone, and covers no more than that fault has struck. A blind spot is a limit of a checker.
 */

export const CHECKERS = [
  'complete',
  'complete-as-of',
  'first sync',
  'kept',
  'catching-up',
  'converged',
  'max-staleness',
  'sessions',
  'confirmations',
  'alarms',
  'commits',
  'Redis replies',
  'counts and watchers',
  'fast clock',
  'influence',
  'format switch',
  'recovery',
] as const
export type Checker = (typeof CHECKERS)[number]

interface Entry {
  checkers: readonly Checker[]
  /** Which nodes and items, and for how long. An incident ends when the fleet has healed (`simulation/causes.ts`). */
  covers: string
  /** Under `docs`, and not in `internals`. */
  page: string
  /** As the page has it, without links and emphasis. */
  sentence: string
  /** A mutant that breaks what lies next to the excuse, and still dies. */
  mutant: string
}

const COMPLETENESS = ['complete', 'complete-as-of', 'first sync'] as const
const ORDER = ['kept', 'catching-up', 'confirmations'] as const
const HAS_ALL = ['converged', 'max-staleness', 'sessions'] as const
const VERDICTS = [...COMPLETENESS, ...ORDER, ...HAS_ALL] as const

const CONSISTENCY = 'concepts/consistency.md'
const DATA_TYPES = 'concepts/data-types.md'
const EXPIRY = 'concepts/expiry.md'
const ORDER_PAGE = 'concepts/order.md'
const TROUBLESHOOTING = 'operating/troubleshooting.md'
const UPGRADE = 'operating/upgrade.md'

export const EXCUSES = {
  // Disks and memory.

  'bad-memory': {
    checkers: [
      ...VERDICTS,
      'alarms',
      'commits',
      'Redis replies',
      'counts and watchers',
      'recovery',
    ],
    covers:
      'one node until its restart; on others, the items that it has lost, or the actor whose dots it has invented',
    page: CONSISTENCY,
    sentence:
      'Faulty RAM can drop values or invent changes, and no verdict about those can be trusted, also on the peers that have believed it.',
    mutant: 'R13',
  },
  'reused-dots': {
    checkers: [...VERDICTS, 'alarms', 'commits', 'Redis replies', 'recovery'],
    covers:
      'the writes of the run that was put back, the items that they replace, and the bytes of the repair after it',
    page: 'operating/storage.md',
    sentence:
      'Never start a daemon on a copy of a data directory, and never replace one by an older copy: two daemons with the same identity can lose writes.',
    mutant: 'R14',
  },
  'conflict-unreported': {
    checkers: ['commits', 'recovery'],
    covers: 'one dot, once its contents are gone',
    page: CONSISTENCY,
    sentence:
      'Those daemons log `DUPLICATE_IDENTITY` or `DOT_CONFLICT`, and save both values in `conflicts.jsonl`, unless one was deleted or overwritten before they met.',
    mutant: 'R14',
  },
  'lost-disk': {
    checkers: [...HAS_ALL, 'confirmations', 'alarms', 'recovery'],
    covers: 'a write of a node that has lost its disk, while the node under check lacks it',
    page: CONSISTENCY,
    sentence:
      'An acknowledged write is lost if, before a peer has it: - its disk is lost or rolled back.',
    mutant: 'R8',
  },
  'store-failed': {
    checkers: ['Redis replies', 'commits'],
    covers: 'one node, until its store is opened again',
    page: 'operating/capacity.md',
    sentence:
      'On a full disk a daemon refuses writes with `STORE_FAILED`, and recovers when there is room. It serves reads',
    mutant: 'R18 peers',
  },
  overloaded: {
    checkers: ['Redis replies'],
    covers: 'one refused command',
    page: TROUBLESHOOTING,
    sentence: 'more writes wait for the disk than `limits.writeQueueBytes` allows',
    mutant: 'verdict overloaded',
  },
  'memory-full': {
    checkers: ['Redis replies', 'recovery'],
    covers: 'one refused command; a first sync, while a node has no room for the live data',
    page: 'operating/capacity.md',
    sentence:
      'When the memory is nearly full and no more values can leave it, the daemon refuses writes that make a map larger, with `MEMORY_FULL`.',
    mutant: 'E11',
  },

  // Completeness.

  founder: {
    checkers: ['first sync'],
    covers: 'the end of one first sync of the founder',
    page: 'operating/setup.md',
    sentence:
      'Give `--first` to exactly one daemon of a new fleet: the others sync from it, and it has nobody to sync from.',
    mutant: 'verdict founder',
  },
  'lone-member': {
    checkers: COMPLETENESS,
    covers: 'one member and its leaves, for the time in which it knew no other',
    page: CONSISTENCY,
    sentence:
      'A founder that has met no member yet, or a daemon that knows only members that were removed or forgotten, counts as the only one. If the only member is full, its first sync ends without the writes of its leaves.',
    mutant: 'verdict silence',
  },
  'leaf-lag': {
    checkers: ['complete'],
    covers: 'one verdict of a leaf, by one confirmation',
    page: CONSISTENCY,
    sentence: 'A confirmation lasts for 15 s by default, and longer on leaves and metered links.',
    mutant: 'L10 leaf',
  },
  'in-transit': {
    checkers: COMPLETENESS,
    covers: 'one verdict, by the latency of a digest',
    page: CONSISTENCY,
    sentence: 'Its age does not include the time that it spent on the network.',
    mutant: 'verdict restart',
  },
  'as-of-clock': {
    checkers: ['complete-as-of'],
    covers: 'one verdict, by the error of the clocks that it depends on',
    page: CONSISTENCY,
    sentence:
      'The time of `complete-as-of` can be too late by as much as the clock was ahead. A leaf also depends on the clock of a member that has reached no other since its start.',
    mutant: 'verdict as-of',
  },

  // Order.

  'may-catch-up': {
    checkers: ['recovery'],
    covers: 'all nodes of a run with such a fault, until order must have returned after healing',
    page: ORDER_PAGE,
    sentence:
      'It says `catching-up` during its first sync, after damage to its store, when it has missed more than 16,384 changes or 32 MiB, while it is full, and after a write has waited too long.',
    mutant: 'O8 early',
  },
  'order-across-restore': {
    checkers: ['kept', 'catching-up'],
    covers: 'the end of one run, while a node has the next one without it',
    page: ORDER_PAGE,
    sentence: 'Its new writes can show before those that its disk lacked.',
    mutant: 'O3',
  },
  'written-off': {
    checkers: ORDER,
    covers: 'the writes that one justified alarm names',
    page: ORDER_PAGE,
    sentence: 'Within some minutes a daemon logs `ORDER_BROKEN`, and all say `kept` again.',
    mutant: 'O9 time',
  },
  'lone-survivor': {
    checkers: ['recovery'],
    covers: 'the return to order of a node without peers, until the departed are removed',
    page: ORDER_PAGE,
    sentence:
      'A daemon that had already shown later writes stays in `catching-up` for that writer.',
    mutant: 'O9 time',
  },
  'order-presumed': {
    checkers: [...ORDER, 'alarms'],
    covers: 'the writes that a node had at its alarm, which is justified only during an incident',
    page: ORDER_PAGE,
    sentence:
      'If no peer can vouch for the order of its data, as after an upgrade or after damage to every store, a daemon logs `ORDER_PRESUMED`: `kept` then covers only the writes that arrive later.',
    mutant: 'O10 unverified',
  },
  'order-off': {
    checkers: ['confirmations'],
    covers: 'one confirmation, while a member runs an older release',
    page: UPGRADE,
    sentence: 'A confirmation then covers only its own write',
    mutant: 'O10 unverified',
  },

  // Members.

  'silent-member': {
    checkers: ['alarms', 'format switch'],
    covers: 'one member, while the list of one node lacks it or has given up on it',
    page: CONSISTENCY,
    sentence:
      'Order, garbage collection and upgrades do not wait for a member that a daemon has never heard of, has forgotten, or has not reached for `members.forgetAfter`.',
    mutant: 'E13',
  },
  'unproven-deletes': {
    checkers: ['alarms', 'recovery'],
    covers: 'the removals that one node holds back, and the time that takes, during an incident',
    page: CONSISTENCY,
    sentence:
      'If a peer reports very many deletes that nothing proves, the keys are kept until that is confirmed',
    mutant: 'verdict full',
  },
  'held-after-upgrade': {
    checkers: ['alarms'],
    covers: 'one node, from its upgrade until it is in order',
    page: UPGRADE,
    sentence: 'Right after its upgrade, it can hold back real deletes.',
    mutant: 'verdict full',
  },
  'repeated-comparison': {
    checkers: ['recovery'],
    covers:
      'the bytes of the requests, while a node is out of order, diverged or holds removals back',
    page: CONSISTENCY,
    sentence:
      'A daemon that is catching up, or waits for a delete to be confirmed, repeats its requests meanwhile.',
    mutant: 'repair in vain',
  },
  'no-complete-copy': {
    checkers: ['recovery'],
    covers: 'the end of first syncs and the return to order, while no member is complete',
    page: 'operating/backup.md',
    sentence:
      'A map that was still syncing when it was backed up stays so, until `hearsay map create NAME` declares it complete.',
    mutant: 'verdict stored',
  },

  'session-ends': {
    checkers: ['sessions'],
    covers: 'one session, while its writes are missing or its last daemon is gone',
    page: 'concepts/sessions.md',
    sentence:
      'A session whose writes are lost, or whose last daemon has been removed, can be refused for good.',
    mutant: 'S3',
  },
  'forgotten-holder': {
    checkers: ['sessions'],
    covers: 'one write of a session, while only a forgotten or absent node has it',
    page: 'concepts/sessions.md',
    sentence:
      'or if the daemon that made that write was removed or forgotten before it had spread. The same holds if that daemon has lost the write, and only one that is away still has it.',
    mutant: 'S3 writers',
  },
  'unknown-writer': {
    checkers: ['sessions'],
    covers:
      'one write that a session has read on a reader, while the next node has not heard of its writer',
    page: 'concepts/sessions.md',
    sentence:
      'After a read on a leaf that only reads, it can also miss the writes of a member that the next daemon has not heard of yet.',
    mutant: 'S3 writers',
  },
  'session-fetches': {
    checkers: ['recovery'],
    covers: 'the bytes of the pulls for waiting sessions',
    page: 'concepts/sessions.md',
    sentence: 'it asks all members, and can fetch the same changes from each of them.',
    mutant: 'repair in vain',
  },

  // Readers.

  'reader-diverged': {
    checkers: ['sessions', 'alarms', 'Redis replies', 'recovery'],
    covers:
      'one reader, while it differs from its member in a write of a lost disk, or has lost data itself',
    page: TROUBLESHOOTING,
    sentence: 'If all members are restored from a backup, a reader has changes that they lack.',
    mutant: 'L8 ahead',
  },
  'holder-away': {
    checkers: ['alarms'],
    covers: 'one reader, while no path leads to the writer of what it has beyond its member',
    page: TROUBLESHOOTING,
    sentence: 'If members are away, bring them back before you resync: they may have the changes.',
    mutant: 'L8 ahead',
  },
  'reader-retains': {
    checkers: [...ORDER, 'converged', 'sessions'],
    covers: 'one expiry record or tombstone on one reader',
    page: 'concepts/maps.md',
    sentence:
      'A reader keeps a TTL or the reset of a counter that its member has freed, for as long as it has values that they hide.',
    mutant: 'L7',
  },

  // Clocks and expiry.

  'freed-early': {
    checkers: [...VERDICTS, 'alarms', 'commits'],
    covers: 'an item that a fast clock has seen expire, or that a node with such a clock has freed',
    page: EXPIRY,
    sentence:
      'A daemon that has freed keys by a clock that its peers contradict logs `EXPIRY_REVOKED`, and fetches them again: those that no peer had are lost, and later writes show without them.',
    mutant: 'E19',
  },
  'wrong-clock': {
    checkers: ['alarms', 'commits', 'Redis replies', 'fast clock', 'recovery'],
    covers: 'one write that had expired by some clock',
    page: EXPIRY,
    sentence: 'Wrong clocks can lose an extension or a key without an alarm.',
    mutant: 'R12 doubt',
  },
  'clock-past-reset': {
    checkers: ['Redis replies'],
    covers:
      'a counter whose tombstone is freed, or has expired on one node, after a clock was wrong by seven days',
    page: DATA_TYPES,
    sentence:
      'Only a deleted or overwritten counter can get a part of its old total back, after a partition of more than seven days, from a disk that is older than that, or under a clock that is wrong by as much.',
    mutant: 'K18 repeat',
  },
  'dated-ahead': {
    checkers: ['recovery'],
    covers: 'one wait for garbage collection, by the largest error of a clock',
    page: CONSISTENCY,
    sentence: 'What was written by a clock that was ahead can be freed later by as much.',
    mutant: 'E8 never',
  },
  evicts: {
    checkers: ['influence'],
    covers: 'one commit of a full node',
    page: EXPIRY,
    sentence: 'Rather than refuse a write, a daemon evicts expired keys without asking anybody',
    mutant: 'L5',
  },
  'extension-lost': {
    checkers: ['alarms', 'Redis replies'],
    covers: 'one extended write that had expired on a member, and the alarm for it',
    page: EXPIRY,
    sentence:
      'An `EXPIRE` or `PERSIST` that only absent members know is lost when the others free the key without them: after `expiry.hold`, when memory is short, or when these members are forgotten.',
    mutant: 'E17',
  },
  'freed-in-part': {
    checkers: ['Redis replies'],
    covers: 'one write that garbage collection may have taken',
    page: EXPIRY,
    sentence:
      "And if a key is freed while an absent member writes to it, only that member's writes survive, so a hash or a counter can return in part.",
    mutant: 'E8 hold',
  },
  'lone-after-damage': {
    checkers: ['recovery'],
    covers: 'the garbage of the only node of a fleet, after its damage',
    page: EXPIRY,
    sentence:
      'A lone daemon whose store was damaged may not know that it is alone, and then keeps them until its memory is full.',
    mutant: 'verdict lone',
  },
  'format-1': {
    checkers: ['alarms', 'Redis replies', 'recovery'],
    covers: 'one key that was written in format 1, and garbage collection in that format',
    page: UPGRADE,
    sentence:
      'A write can be lost when another machine extends its key, or still holds its expired predecessor.',
    mutant: 'E14',
  },

  // Merges of concurrent commands.

  'resets-forgotten': {
    checkers: ['Redis replies'],
    covers: 'the increments of one key of which a node has freed a tombstone',
    page: DATA_TYPES,
    sentence: 'If the log has `RESETS_FORGOTTEN`, tombstones went early',
    mutant: 'K18 repeat',
  },
  'several-ttls': {
    checkers: ['Redis replies'],
    covers: 'the TTL after one removal',
    page: EXPIRY,
    sentence:
      'What two machines create concurrently under one key expires separately until the next `EXPIRE`, so the removal of an element can shorten the TTL.',
    mutant: 'E3',
  },
  'beside-fixed-ttl': {
    checkers: ['Redis replies'],
    covers: 'the TTL after one command',
    page: EXPIRY,
    sentence:
      'A concurrent value with a fixed TTL outlasts an `EXPIRE` of its key, until `SET … KEEPTTL` replaces both and keeps the TTL of that `EXPIRE`.',
    mutant: 'E2',
  },
  'hidden-type': {
    checkers: ['Redis replies'],
    covers: 'the reply of one removal',
    page: DATA_TYPES,
    sentence: 'Concurrent writes can still give one key two types.',
    mutant: 'verdict type',
  },
} as const satisfies Record<string, Entry>

export const BLIND_SPOTS = {
  'after-amnesia': 'what a replica knows after it has lost data is unknown until it equals another',
  'unknown-outcome': 'a command may be durable although its client got no response',
  'unordered-scores': 'the timestamps of concurrent ZADDs are known only within bounds',
  'timer-due': 'any event runs the timers that are due, so its effects may not be its own',
  'bulk-message': 'a request can be the occasion to send a peer the chunk that it waits for',
  'small-messages': 'most bytes of very small messages are not data',
  poison: 'an unreadable item is pulled again and again, so traffic is not idle',
} as const

export type Excuse = keyof typeof EXCUSES | keyof typeof BLIND_SPOTS
