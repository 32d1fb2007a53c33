/** Mutations that make a verdict or an alarm wrong right next to an excuse of `test/harness/checks/excuses.ts`. */
import type { Mutation } from './rules.ts'

export const VERDICT_MUTATIONS: readonly Mutation[] = [
  {
    name: 'verdict age',
    what: '--max-staleness takes any earlier comparison for a recent one',
    file: 'convergence/staleness-checker.js',
    find: `ageMs(provenAt, requestedAt) > staleMs`,
    replace: `false`,
    also: [
      {
        file: 'convergence/staleness-checker.js',
        find: `ageMs: ageMs(provenAt, requestedAt)`,
        replace: `ageMs: 0`,
      },
    ],
  },
  {
    name: 'verdict session',
    what: '--max-staleness dates a comparison by its end',
    file: 'convergence/catch-up-checks.js',
    find: `peer.caughtUpAt = session.startTime;`,
    replace: `peer.caughtUpAt = this.#engine.now();`,
    features: ['slow links'],
  },
  {
    name: 'verdict founder',
    what: 'a founder that has found a peer ahead ends its sync after a few items, and names an early time',
    file: 'self/completeness.js',
    find: `this.#assumedAsOf ??= { wall: this.syncedAsOf || wall };`,
    replace: `this.#assumedAsOf = { wall: 1 };`,
    also: [
      {
        file: 'engine/components.js',
        find: `if (mayAssumeSynced && !links.isCatchingUp())`,
        replace: `if (mayAssumeSynced || (options.first && completeness.syncedAsOf === 0 && replica.size > 4))`,
      },
    ],
  },
  {
    name: 'verdict silence',
    what: 'a member whose peers have all timed out takes itself for the whole fleet',
    file: 'members/census.js',
    find: `return !this.#hasOthers() && (this.#isSurvivor || this.#facts.bootstrapLeadsOnlyHere());`,
    replace: `return !this.list.hasOthers && (this.list.silent().length > 0 || this.#isSurvivor || this.#facts.bootstrapLeadsOnlyHere());`,
    features: ['short forgetAfter', 'long partition'],
  },
  {
    name: 'verdict restart',
    what: 'a restart counts as a confirmation',
    file: 'self/completeness.js',
    find: `this.#members = options.members;`,
    replace: `this.#members = options.members; this.#confirmedAt = mono;`,
    features: ['restart'],
  },
  {
    name: 'verdict full',
    what: 'a replica that has skipped a value holds back every removal that no log lists',
    file: 'trust/removal-guard.js',
    find: `if (change.watermarks.removalCredit +`,
    replace: `if (this.#replica.memory.itemsLeftOut > 0)
            return false;
        if (change.watermarks.removalCredit +`,
    features: ['full map'],
  },
  {
    name: 'verdict as-of',
    what: 'complete-as-of names a time ten minutes after the last sync',
    file: 'self/completeness.js',
    find: `asOf: this.syncedAsOf }`,
    replace: `asOf: this.syncedAsOf + 600000 }`,
    features: ['long partition'],
  },
  {
    name: 'verdict stored',
    test: 'self/completeness',
    what: 'a restart forgets that the copy was complete',
    file: 'self/completeness.js',
    find: `this.syncedAsOf = assumesSynced || isResyncing ? 0 : completeAsOf;`,
    replace: `this.syncedAsOf = 0;`,
    features: ['restart'],
  },
  {
    name: 'verdict overloaded',
    what: 'a write is refused whenever another one waits for the disk',
    file: 'writes/local-writes.js',
    find: `queued === 0 || queued + bytes <= limits.writeQueueBytes`,
    replace: `queued === 0`,
    features: ['slow disk'],
  },
  {
    name: 'verdict lone',
    what: 'a daemon that never had a peer waits for unknown members before it frees keys',
    file: 'expiry/gc/gc-members.js',
    find: `!haveLeft)
            return this.#history.hadFleet || hasPeers;`,
    replace: `!haveLeft) return true;`,
    also: [
      {
        file: 'expiry/gc/collector.js',
        find: `return options.hasPeers || this.history.hadFleet ||`,
        replace: `return true ||`,
      },
    ],
  },
  {
    name: 'verdict type',
    what: 'of two types of one key, the hidden one is shown',
    file: 'data-types/read/reading.js',
    find: `return COLLECTION_TYPES.find(({ tag }) => hasVisibleElements(`,
    replace: `return COLLECTION_TYPES.findLast(({ tag }) => hasVisibleElements(`,
  },
]
