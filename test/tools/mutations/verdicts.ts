/** Mutations that make a verdict or an alarm wrong right next to an excuse of `test/harness/checks/excuses.ts`. */
import type { Mutation } from './rules.ts'

export const VERDICT_MUTATIONS: readonly Mutation[] = [
  {
    name: 'verdict age',
    what: '--max-staleness takes any earlier comparison for a recent one',
    file: 'convergence/staleness-checker.js',
    find: `mono - provenAt > staleMs`,
    replace: `false`,
    also: [
      {
        file: 'convergence/staleness-checker.js',
        find: `Math.max(0, requestedAt - provenAt)`,
        replace: `0`,
      },
    ],
  },
  {
    name: 'verdict session',
    what: '--max-staleness dates a comparison by its end',
    file: 'convergence/catch-up-checks.js',
    find: `peer.caughtUpAt = session.startedAt;`,
    replace: `peer.caughtUpAt = this.#engine.now().mono;`,
    features: ['slow links'],
  },
  {
    name: 'verdict founder',
    what: 'a founder that has found a peer ahead ends its sync after a few items, and names an early time',
    file: 'self/completeness.js',
    find: `this.#assumedAsOf ??= { wall };`,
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
    find: `if (removedKeyCount >= limit)`,
    replace: `if (removedKeyCount >= limit || this.#replica.memory.itemsLeftOut > 0)`,
    features: ['full map'],
  },
]
