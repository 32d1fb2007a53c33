/**
 * Every condition under which a checker accepts what its property forbids, or does not judge it.
 *
 * An excuse is a limit of the product, so the page of known limits states it. It follows from a fault that the harness has injected, never from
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
  /** `Audit` applies it to no other. */
  checkers: readonly Checker[]
  /** Which nodes and items, and for how long. An incident ends when the fleet has healed (`simulation/causes.ts`). */
  covers: string
  /** The anchor of its row in docs/reference/known-limits.md. */
  limit: string
  /** A mutant that breaks what lies next to the excuse, and still dies. */
  mutant: string
}

const COMPLETENESS = ['complete', 'complete-as-of', 'first sync'] as const
const ORDER = ['kept', 'catching-up', 'confirmations'] as const
const HAS_ALL = ['converged', 'max-staleness', 'sessions'] as const
const VERDICTS = [...COMPLETENESS, ...ORDER, ...HAS_ALL] as const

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
    limit: 'faulty-ram',
    mutant: 'R13',
  },
  'reused-dots': {
    checkers: [...VERDICTS, 'alarms', 'commits', 'Redis replies', 'recovery'],
    covers:
      'the writes of the run that was put back, the items that they replace, and the bytes of the repair after it',
    limit: 'two-daemons-run-on-copies-of-one-data-directory',
    mutant: 'R14',
  },
  'conflict-unreported': {
    checkers: ['commits', 'recovery'],
    covers: 'one dot, once its contents are gone',
    limit: 'two-daemons-run-on-copies-of-one-data-directory',
    mutant: 'R14',
  },
  'lost-disk': {
    checkers: [...HAS_ALL, ...ORDER, 'alarms', 'commits', 'recovery'],
    covers:
      'a write of a node that has lost its disk, while the node under check lacks it; a removal that a damaged store has forgotten; the alarm for a dot of whose two contents that disk had one',
    limit: 'a-disk-is-lost-before-its-writes-have-spread',
    mutant: 'R8',
  },
  'store-failed': {
    checkers: ['Redis replies', 'commits'],
    covers: 'one node, until its store is opened again',
    limit: 'a-daemon-refuses-writes',
    mutant: 'R18 peers',
  },
  overloaded: {
    checkers: ['Redis replies'],
    covers: 'one refused command',
    limit: 'a-daemon-refuses-writes',
    mutant: 'verdict overloaded',
  },
  'memory-full': {
    checkers: ['Redis replies', 'recovery'],
    covers:
      'one refused command; a first sync, while a node has no room for the live data, or a reader none for the tombstones',
    limit: 'a-daemon-refuses-writes',
    mutant: 'E11',
  },

  // Completeness.

  founder: {
    checkers: ['first sync'],
    covers: 'the end of one first sync of the founder',
    limit: 'the-first-daemon-is-complete-by-itself',
    mutant: 'verdict founder',
  },
  'lone-member': {
    checkers: COMPLETENESS,
    covers: 'one member and its leaves, for the time in which it knew no other',
    limit: 'a-daemon-takes-itself-for-the-only-member',
    mutant: 'verdict silence',
  },
  'leaf-lag': {
    checkers: ['complete'],
    covers: 'one verdict of a leaf, by one confirmation',
    limit: 'complete-lags-behind',
    mutant: 'L10 leaf',
  },
  'in-transit': {
    checkers: COMPLETENESS,
    covers: 'one verdict, by the latency of a digest',
    limit: 'complete-lags-behind',
    mutant: 'verdict restart',
  },
  'unseen-sleep': {
    checkers: ['complete'],
    covers: 'one verdict of one node, by the length of a sleep in which its wall clock stood still',
    limit: 'complete-lags-behind',
    mutant: 'verdict restart',
  },
  'as-of-clock': {
    checkers: ['complete-as-of'],
    covers: 'one verdict, by the error of the clocks that it depends on',
    limit: 'a-fast-clock-makes-data-look-fresh',
    mutant: 'verdict as-of',
  },

  // Order.

  'may-catch-up': {
    checkers: ['recovery'],
    covers:
      'one commit of one node, if a cause that the manual lists holds for it then; never a run within all bounds',
    limit: 'a-daemon-is-catching-up',
    mutant: 'O8 early',
  },
  'order-across-restore': {
    checkers: ['kept', 'catching-up'],
    covers: 'the end of one run, while a node has the next one without it',
    limit: 'no-order-across-a-restore',
    mutant: 'O3',
  },
  'written-off': {
    checkers: ORDER,
    covers: 'the writes that one justified alarm names',
    limit: 'a-writer-dies-with-a-write-that-nobody-has',
    mutant: 'O9 time',
  },
  'lone-survivor': {
    checkers: ['recovery'],
    covers: 'the return to order of a node without peers, until the departed are removed',
    limit: 'a-writer-dies-with-a-write-that-nobody-has',
    mutant: 'O9 time',
  },
  'order-presumed': {
    checkers: [...ORDER, 'alarms'],
    covers: 'the writes that a node had at its alarm, which is justified only during an incident',
    limit: 'the-order-of-old-data-is-unknown',
    mutant: 'O10 unverified',
  },

  // Members.

  'silent-member': {
    checkers: ['alarms'],
    covers:
      'one member that one node has never listed, was told to forget, or has not heard for `members.forgetAfter`, where that is set',
    limit: 'nobody-waits-for-an-unknown-or-forgotten-member',
    mutant: 'E17 forget',
  },
  'unproven-deletes': {
    checkers: ['alarms', 'recovery'],
    covers: 'the removals that one node holds back, and the time that takes, during an incident',
    limit: 'a-large-delete-is-held-back',
    mutant: 'verdict full',
  },
  'repeated-comparison': {
    checkers: ['recovery'],
    covers:
      'the bytes of the requests, while a node is out of order, diverged or holds removals back',
    limit: 'anti-entropy-repeats-its-requests',
    mutant: 'repair in vain',
  },
  'no-complete-copy': {
    checkers: ['recovery'],
    covers: 'the end of first syncs and the return to order, while no member is complete',
    limit: 'no-copy-of-a-map-is-complete',
    mutant: 'verdict stored',
  },

  'session-ends': {
    checkers: ['sessions'],
    covers: 'one session, while its writes are missing or its last daemon is gone',
    limit: 'a-session-is-refused-for-good',
    mutant: 'S3',
  },
  'forgotten-holder': {
    checkers: ['sessions'],
    covers: 'one write of a session, while only a forgotten or absent node has it',
    limit: 'a-session-sees-older-data',
    mutant: 'S3 writers',
  },
  'unknown-writer': {
    checkers: ['sessions'],
    covers:
      'one write that a session has read on a reader, while the next node has not heard of its writer',
    limit: 'a-session-sees-older-data',
    mutant: 'S3 writers',
  },
  'session-fetches': {
    checkers: ['recovery'],
    covers: 'the bytes of the pulls for waiting sessions',
    limit: 'a-waiting-session-fetches-changes-twice',
    mutant: 'repair in vain',
  },

  // Readers.

  'reader-diverged': {
    checkers: ['sessions', 'alarms', 'Redis replies', 'recovery'],
    covers:
      'one reader, while it differs from its member in a write of a lost disk, or has lost data itself',
    limit: 'a-read-only-leaf-has-changes-that-the-members-lack',
    mutant: 'L8 ahead',
  },
  'holder-away': {
    checkers: ['alarms'],
    covers: 'one reader, while what it has beyond its member cannot get there from its writer',
    limit: 'a-read-only-leaf-has-changes-that-the-members-lack',
    mutant: 'L8 ahead',
  },
  'reader-retains': {
    checkers: [...ORDER, ...HAS_ALL, 'commits'],
    covers: 'one expiry record or tombstone on one reader',
    limit: 'a-read-only-leaf-keeps-expiry-records-longer',
    mutant: 'L7',
  },

  // Clocks and expiry.

  'freed-early': {
    checkers: [...VERDICTS, 'alarms', 'commits'],
    covers: 'an item that a fast clock has seen expire, or that a node with such a clock has freed',
    limit: 'a-fast-clock-frees-keys-early',
    mutant: 'E19',
  },
  'wrong-clock': {
    checkers: ['alarms', 'commits', 'Redis replies', 'fast clock', 'recovery'],
    covers: 'one write that had expired by some clock',
    limit: 'a-wrong-clock-loses-a-key-without-an-alarm',
    mutant: 'R12 doubt',
  },
  'clock-past-reset': {
    checkers: ['Redis replies'],
    covers:
      'a counter whose tombstone is freed, or has expired on one node, after a clock was wrong by seven days',
    limit: 'a-deleted-counter-gets-a-part-of-its-total-back',
    mutant: 'K18 repeat',
  },
  'slow-clock': {
    checkers: ['kept', 'catching-up', 'confirmations'],
    covers:
      'one deleted value with its own expiry time, which the true clock has passed by over `expiry.skew`',
    limit: 'a-slow-clock-shows-a-deleted-key',
    mutant: 'R12 purges',
  },
  'dated-ahead': {
    checkers: ['recovery'],
    covers: 'one wait for garbage collection, by the largest error of a clock',
    limit: 'a-fast-clock-delays-garbage-collection',
    mutant: 'E7',
  },
  evicts: {
    checkers: ['influence'],
    covers: 'one commit of a full node',
    limit: 'a-daemon-refuses-writes',
    mutant: 'L5',
  },
  'extension-lost': {
    checkers: ['alarms', 'Redis replies'],
    covers:
      'one extended write that had expired on a member, and the alarm for its key, or for an extended key that a client has deleted or replaced',
    limit: 'a-removed-member-returns',
    mutant: 'E17 forget',
  },
  'freed-in-part': {
    checkers: ['Redis replies'],
    covers: 'one write that garbage collection may have taken',
    limit: 'a-removed-member-returns',
    mutant: 'E7 before',
  },

  // Merges of concurrent commands.

  'several-ttls': {
    checkers: ['Redis replies'],
    covers: 'the TTL after one removal',
    limit: 'one-key-has-two-ttls',
    mutant: 'E3',
  },
  'hidden-type': {
    checkers: ['Redis replies'],
    covers: 'the reply of one removal',
    limit: 'one-key-has-two-types',
    mutant: 'verdict type',
  },
} as const satisfies Record<string, Entry>

export const BLIND_SPOTS = {
  'after-amnesia': 'what a replica knows after it has lost data is unknown until it equals another',
  'unknown-outcome': 'a command may be durable although its client got no response',
  'unordered-scores': 'the timestamps of concurrent ZADDs are known only within bounds',
  'after-resync':
    'a resync shrinks the context of a reader, so from then on only its values are judged, not its dots and commits',
  'aged-tombstones': 'after days, tombstones are purged without a dot while expired keys are freed',
  'timer-due': 'any event runs the timers that are due, so its effects may not be its own',
  'bulk-message': 'a request can be the occasion to send a peer the chunk that it waits for',
  'small-messages': 'most bytes of very small messages are not data',
  poison: 'an unreadable item is pulled again and again, so traffic is not idle',
} as const

export type Excuse = keyof typeof EXCUSES | keyof typeof BLIND_SPOTS

/** A blind spot is no limit of the product, and has no list of checkers. */
export function reaches(excuse: Excuse, checker: Checker): boolean {
  const entries: Partial<Record<Excuse, Entry>> = EXCUSES
  return entries[excuse]?.checkers.includes(checker) ?? true
}
