/** The same for the rules of the data types (docs/internals/data-types.md), which their model-based test or the simulator has to notice. */
import type { Mutation } from './rules.ts'

const world = 'counting'

export const KIND_MUTATIONS: readonly Mutation[] = [
  {
    name: 'K1',
    what: 'a delete leaves no trace',
    world,
    file: 'data-types/write/item-writes.js',
    find: `const gone = replaceWithTombstones(txn, key, internalKey, items);`,
    replace: `const gone = items;`,
  },
  {
    name: 'K2',
    what: 'increments count only where they are later than the latest put',
    world,
    file: 'data-types/read/reading.js',
    find: `const counts = mergeCounterStates(visible.map(counterStateOfItem));`,
    replace: `const counts = mergeCounterStates(visible.filter(({ ms }) => ms >= (register?.ms ?? 0)).map(counterStateOfItem));`,
  },
  {
    name: 'K3',
    what: 'an increment does not repeat what was reset',
    world,
    file: 'data-types/counter/increments.js',
    find: `const minus = shardsOfPeer(state.minus, peer);`,
    replace: `const minus = new Map();`,
  },
  {
    name: 'K3 tidy',
    what: 'what lacks a reset is left so when the trace of the reset goes',
    world,
    file: 'data-types/write/compaction.js',
    find: `if (txn.clockInDoubt)`,
    replace: `if (txn.wall > 0)`,
  },
  {
    name: 'K4',
    what: 'a run begins with what earlier runs had counted, and takes the place of their lanes',
    world,
    file: 'data-types/counter/increments.js',
    find: `    const plus = new Map(shardsOfPeer(state.plus, peer)).set(shardId(shard), shard);`,
    replace: `    if (!state.plus.has(shardId(shard))) {
        for (const { sum } of shardsOfPeer(state.plus, peer).values())
            shard.sum += sum;
        return { plus: new Map([[shardId(shard), shard]]), minus: shardsOfPeer(state.minus, peer) };
    }
    const plus = new Map(shardsOfPeer(state.plus, peer)).set(shardId(shard), shard);`,
  },
  {
    name: 'K5',
    what: 'all runs of a daemon go on with one total',
    world,
    file: 'data-types/counter/increments.js',
    find: `        if (shard.actor !== actor)
            continue;
        if (latestIncrement === shard.at)`,
    replace: `        if (shard.start !== 0)`,
    also: [
      {
        file: 'data-types/counter/increments.js',
        find: `        actor,
        start: mayContinue ? current.start : nextCounter,
        at: nextCounter,`,
        replace: `        actor: mayContinue ? current.actor : actor,
        start: mayContinue ? current.start : nextCounter,
        at: mayContinue ? current.at + 1 : nextCounter,`,
      },
    ],
  },
  {
    name: 'K6',
    what: 'earlier runs are added up sooner than a partition can last',
    world,
    file: 'data-types/counter/shards.js',
    find: `const ROLLUP_AFTER_MS = 2 * TOMBSTONE_RETENTION_MS;`,
    replace: `const ROLLUP_AFTER_MS = TOMBSTONE_RETENTION_MS / 20;`,
  },
  {
    name: 'K6 doubt',
    what: 'a clock that is wrong decides what belongs to the past',
    world,
    file: 'data-types/counter/increments.js',
    find: `ms: clockInDoubt ? Infinity : now,`,
    replace: `ms: now,`,
    also: [
      {
        file: 'data-types/counter/increments.js',
        find: `if (clockInDoubt)
        return { plus, minus };`,
        replace: `mayRollUp = true;`,
      },
    ],
  },
  {
    name: 'K27',
    test: 'expiry/silence',
    what: 'a reset of what a rollup does not include is subtracted from it',
    file: 'data-types/counter/shards.js',
    find: `!precedesRollup(reset, plus)`,
    replace: `true`,
  },
  {
    name: 'K7',
    what: 'a run goes on with whatever total it sees of itself',
    world,
    file: 'data-types/counter/increments.js',
    find: `if (latestIncrement === shard.at)`,
    replace: `if (latestIncrement !== 0)`,
  },
  {
    name: 'K8',
    what: 'to add a member that is there writes nothing',
    world,
    file: 'data-types/write/item-writes.js',
    find: `    putElement(txn, target, kind, value);`,
    replace: `    if (isNew || value !== undefined) putElement(txn, target, kind, value);`,
  },
  {
    name: 'K9',
    what: 'of two ends that did not know of each other the one counts that was written last',
    file: 'data-types/old-ttl/layout.js',
    find: `if (latest === undefined || (until || Infinity) > (latest.until || Infinity))`,
    replace: `if (latest === undefined)`,
  },
  {
    name: 'K11',
    what: 'floats are added as doubles',
    world,
    file: 'data-types/counter/decimals.js',
    find: `return sum?.toString();`,
    replace: `return sum && String(Number(sum));`,
  },
  {
    name: 'K11 past',
    what: 'the past forgets the floats of its shards',
    world,
    file: 'data-types/counter/shards.js',
    find: `sumOfDecimals(old.map((shard) => shard.decimal))`,
    replace: `undefined`,
  },
  {
    name: 'K12',
    what: 'a string with a fraction hides whole increments',
    file: 'data-types/read/reading.js',
    find: `if (isFormat1)`,
    replace: `if (baseValue !== undefined)`,
  },
  {
    name: 'K13',
    what: 'the latest ZADD wins, also with GT or LT',
    file: 'data-types/types/sorted-set.js',
    find: `encodeScore(score, keep)`,
    replace: `encodeScore(score)`,
  },
  {
    name: 'K13 order',
    what: 'the earliest ZADD wins',
    file: 'data-types/read/scores.js',
    find: `registers.toReversed()`,
    replace: `registers`,
  },
  {
    name: 'K14',
    what: 'the index keeps the members of an incarnation that has expired',
    file: 'data-types/read/rank-access.js',
    find: `hasExpiredStateChanged(index.unexpiredByIncarnation, unexpiredByIncarnation) ||`,
    replace: ``,
  },
  {
    name: 'K14 tombstone',
    what: 'the index ignores that a tombstone expires',
    world,
    file: 'data-types/read/rank-access.js',
    find: `!index.isValidAt(wallMs)`,
    replace: `false`,
  },
  {
    name: 'K14 freed',
    what: 'the index of a deleted key stays',
    file: 'data-types/read/rank-access.js',
    find: `orders.drop(prefix);`,
    replace: `;`,
  },
  {
    name: 'K15',
    what: 'a push takes its position from the clock alone',
    file: 'data-types/types/list.js',
    find: `afterLast > byTime ? afterLast : byTime`,
    replace: `byTime`,
  },
  {
    name: 'K15 time',
    features: ['lists', 'partition'],
    what: 'a push takes its position from the last element alone',
    file: 'data-types/types/list.js',
    find: `afterLast > byTime ? afterLast : byTime`,
    replace: `afterLast > 0n ? afterLast : 1n`,
  },
  {
    name: 'K15 together',
    what: 'the elements of concurrent pushes interleave',
    file: 'data-types/types/list.js',
    find: `start + encodeUint64(counter)`,
    replace: `start.slice(0, 8) + encodeUint64(end === 'right' ? BigInt(at) : UINT64_MAX - BigInt(at)) + txn.actor + encodeUint64(counter)`,
  },
]
