/**
 * For each rule of the protocol (docs/internals/protocol.md; R10 is `data-types.ts`) mutations of the compiled core that break just that rule,
 * in the path that a daemon really uses; and what makes repair send more than it may.
 */

export interface Edit {
  /** Compiled file, under `src/core`. */
  file: string
  /** Stands in the file exactly once. */
  find: string
  replace: string
}

export interface Mutation extends Edit {
  /** The rule that it breaks, or where it stands. */
  name: string
  what: string
  /** Where the rule stands a second time, at the other side of a session. */
  also?: readonly Edit[]

  /** Only scenarios with all of these features are tried. */
  features?: readonly string[]
  /** A file of `test/unit/core` that must notice, for a race or an older release that no scenario has. */
  test?: string
  /** `counting`: the model-based test of the data types must notice. */
  world?: 'counting'
}

/** The first word of a name: the broken rule. */
export function ruleOf({ name }: Mutation): string {
  return name.split(' ')[0]!
}

export const RULE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'R1',
    what: 'a delta is taken for all that its actor wrote before',
    file: 'map/delta.js',
    find: `    for (const superseded of delta.supersedes) {`,
    replace: `    change.markSeen(dot.actor, 1, dot.counter);
    for (const superseded of delta.supersedes) {`,
  },
  {
    name: 'R2',
    what: 'what the opening does not name is taken to be as it is now, not as it was when the pull began',
    file: 'anti-entropy/pull/pull-initiator.js',
    find: `this.#sentContext = context.snapshot();`,
    replace: `this.#sentContext = context;`,
  },
  {
    name: 'R3',
    what: 'the context grows by what a pull opens with, before its ranges have come',
    file: 'anti-entropy/pull/pull-phase.js',
    find: `        host.onMissingDotsKnown(new Map(this.missingDots), !pull.hasMoreBuckets);`,
    replace: `        host.onMissingDotsKnown(new Map(this.missingDots), !pull.hasMoreBuckets);
        this.#channel.commit(0, (change) => {
            for (const [actor, set] of peerContext)
                for (let i = 0; i < set.length; i += 2)
                    change.markSeen(actor, set[i], set[i + 1]);
        });`,
  },
  {
    name: 'R3 missing',
    what: 'a range is taken whole although an item of it did not come',
    file: 'anti-entropy/pull/pull-phase.js',
    find: `groupRangesByActor(result.undelivered.map(dotToRange))`,
    replace: `new Map()`,
  },
  {
    name: 'R3 early',
    what: 'a chunk takes its dead dots at once',
    file: 'anti-entropy/pull/pull-phase.js',
    find: `        for (const one of states.flatMap((state) => state.logged)) {`,
    replace: `        for (const [actor, dots] of this.#deadDots.reported)
            change.markDeadSecondHand(actor, change.findUnseenDots(actor, dots));
        for (const one of states.flatMap((state) => state.logged)) {`,
  },
  {
    name: 'R3 skipped',
    what: 'a pull that has left items out takes its dead dots',
    file: 'anti-entropy/pull/dead-dots.js',
    find: `if (open.length > 0)`,
    replace: `if (false)`,
  },
  {
    name: 'R3 actors',
    what: 'the dead dots of an actor are taken when its own items have arrived',
    file: 'anti-entropy/pull/dead-dots.js',
    find: `if (open.length > 0)
            return false;`,
    replace: `for (const [actor] of open)
            dead.delete(actor);`,
  },
  {
    name: 'R3 replaced',
    what: 'an old value is stored although its replacement has been here',
    file: 'map/unfinished-pulls.js',
    find: `if (pull.all.removedKeys.has(key) || witnesses.some(pull.isWitness))`,
    replace: `if (false)`,
  },
  {
    name: 'R3 relayed',
    what: 'the record of an unfinished pull does not travel with its values',
    file: 'anti-entropy/pull/pull-evidence.js',
    find: `this.#inherited = inherited;`,
    replace: `;`,
  },
  {
    name: 'R3 stored',
    what: 'a start forgets what unfinished pulls have shown',
    file: 'engine/engine.js',
    find: `if (latest === undefined ||`,
    replace: `if (true ||`,
  },
  {
    name: 'R3 witness',
    test: 'map/unfinished-pulls',
    what: 'an item that came another way is taken for one of the unfinished pull',
    file: 'map/unfinished-pulls.js',
    find: `pull.exclude(item);`,
    replace: `;`,
  },
  {
    name: 'R3 parts',
    test: 'anti-entropy/responder',
    what: 'each part of a pull is served from the context of its own moment',
    file: 'anti-entropy/pull/pull-responder.js',
    find: `removalTracker.contextOfParts ?? `,
    replace: ``,
  },
  {
    name: 'R4',
    what: 'a dot that the responder does not hold is removed, whether or not it has seen it',
    file: 'anti-entropy/ranges/key-reconciliation.js',
    find: `                    hearsay.push(dot);
                continue;`,
    replace: `                    hearsay.push(dot);`,
    also: [
      {
        file: 'anti-entropy/ranges/key-reconciliation-phase.js',
        find: ` && this.#peerView.wasDotInFetchedContext(dot)`,
        replace: ``,
      },
    ],
  },
  {
    name: 'R4 initiator',
    what: 'what the list lacks is removed, whether or not the responder has seen it',
    file: 'anti-entropy/pull/pull-phase.js',
    find: `pull.responderCovers(dot) || recorded.showsReplaced(dot, state)`,
    replace: `true`,
  },
  {
    name: 'R5',
    features: ['large siblings'],
    what: 'siblings go although their successor has not come',
    file: 'anti-entropy/apply-key-state.js',
    find: `if (result.missingDots.length > 0 || state.key === '')`,
    replace: `if (state.key === '')`,
  },
  // Few seeds notice this; `test/unit/core/anti-entropy/responder.test.ts` does.
  {
    name: 'R5 pull',
    features: ['hot key', 'loss'],
    what: 'a pull says that a dot is dead whose successor came after it began',
    file: 'anti-entropy/responder.js',
    find: `this.#removalTracker?.recordCommit(change.removed, `,
    replace: `this.#removalTracker?.recordCommit([], `,
  },
  {
    name: 'R5 hearsay',
    test: 'peers/catch-up',
    what: 'a peer that may lack the successor of a dot vouches that it is dead',
    file: 'peers/catch-up.js',
    find: `isCatchingUp(context, mono) {`,
    replace: `isCatchingUp(context, mono) {
        if (mono >= 0)
            return false;`,
  },
  {
    name: 'R5 untold',
    test: 'peers/catch-up',
    what: 'a peer that has something and has not said what, since its turn has not come, is taken to have nothing',
    file: 'peers/peer.js',
    find: `?? partialContextAt ?? this.#awaitingContextSince`,
    replace: `?? partialContextAt`,
  },
  {
    name: 'R5 asks',
    test: 'anti-entropy/withheld-removals',
    what: 'a pull removes what nothing shows to be removed but a context',
    file: 'anti-entropy/pull/pull-phase.js',
    find: `checkMassDeletionGuard: () => 'ask',`,
    replace: `checkMassDeletionGuard: (items, isFirstHand) => this.#channel.host.judgeUnprovenRemovals({ change, items, isFirstHand, possibleDeletes: this.countPossibleDeletes(change) }),`,
  },
  {
    name: 'R5 shown',
    test: 'anti-entropy/withheld-removals',
    what: 'a key is emptied on the word of a peer that catches up, and shows what is removed here',
    file: 'anti-entropy/apply-key-state.js',
    find: `result.needsPeerQuery = wouldEmptyKey && `,
    replace: `result.needsPeerQuery = false && `,
  },
  {
    name: 'R5 announced',
    features: ['large values'],
    test: 'rules',
    what: 'what a large item supersedes goes when the item is announced',
    file: 'map/delta.js',
    find: `    if (delta.announcedBytes > 0)
        return;
    const { dot, item } = delta;`,
    replace: `    const { dot, item } = delta;
    if (delta.announcedBytes > 0) {
        for (const superseded of delta.supersedes) {
            const stored = change.findItemByDot(superseded.actor, superseded.counter);
            if (stored !== undefined) change.remove(stored);
        }
        return 0;
    }`,
  },
  {
    name: 'R6',
    what: 'a mutation is broadcast before its batch is on disk',
    file: 'writes/local-writes.js',
    find: `result = this.#runInTransaction(write, change);`,
    replace: `result = this.#runInTransaction(write, change);
                if (result.deltas !== undefined)
                    this.#deps.broadcast(result.deltas);`,
    also: [
      {
        file: 'gossip/broadcaster.js',
        find: `        this.#outbox.add(deltas);`,
        replace: `        this.#outbox.add(deltas);
        for (const bytes of this.takeUnsentPayloads())
            this.#engine.emit({ type: 'publish', bytes });`,
      },
    ],
  },
  {
    name: 'R7',
    what: 'a daemon goes on under the actor of its last run, behind what its store has',
    file: 'writes/local-writes.js',
    find: `        id.set(random.bytes(ACTOR_SALT_BYTES));`,
    replace: `        id.fill(7);`,
  },
  {
    name: 'R7 head',
    features: ['disk rolled back'],
    what: 'the same, beginning where the store ends',
    file: 'writes/local-writes.js',
    find: `        return { actor, head: 0 };`,
    replace: `        const same = 's'.repeat(8) + actor.slice(8);
        const seen = this.#engine.replica.context.get(same);
        return { actor: same, head: seen.at(-1) ?? 0 };`,
  },
  {
    name: 'R8',
    features: ['record lost'],
    what: 'a store that lacks records is used as if it lacked none',
    file: 'map/records/loader.js',
    find: `        if (damage.length === 0) {`,
    replace: `        damage.length = 0;
        if (damage.length === 0) {`,
  },
  {
    name: 'R8 context',
    features: ['record lost'],
    what: 'the context of a damaged store is kept',
    file: 'map/records/loader.js',
    find: `        const replica = new Replica(this.#hash, plan && { disk: plan.disk, excessBytes });
        const dots = new MutableDotSet();
        for (const item of this.#replica.stagedItems()) {
            dots.addRange(item.actor, item.counter, item.counter);
            replica.stage(item);
        }
        for (const [actor, seen] of dots)
            replica.context.add(actor, seen);`,
    replace: `        const replica = this.#replica;`,
  },
  {
    name: 'R9',
    what: 'a delete takes the dot of the mutation before it',
    file: 'data-types/write/transaction.js',
    find: `            const dot = { actor: this.actor, counter: ++this.#maxCounter };`,
    replace: `            this.#maxCounter ||= 1;
            const dot = { actor: this.actor, counter: this.#maxCounter };`,
  },
  {
    name: 'R11',
    features: ['jump of ten years'],
    what: 'an item from the far future is refused',
    file: 'items/item.js',
    find: `        fields.ms <= MS_MAX &&`,
    replace: `        fields.ms <= 1_950_000_000_000 &&`,
  },
  {
    name: 'R12',
    features: ['leases', 'jump of ten years'],
    what: 'expired items are purged also while the clock is in doubt',
    file: 'expiry/expiry-purger.js',
    find: `        if (this.#engine.isClockInDoubt())
            return;`,
    replace: ``,
  },
  {
    name: 'R12 grace',
    features: ['leases'],
    what: 'expired items are purged at once',
    file: 'expiry/expiry-purger.js',
    find: `return skew + (hasFixedTtl ? Math.min(grace, FIXED_TTL_GRACE_MS) : grace);`,
    replace: `return 0;`,
  },
  {
    name: 'R12 doubt',
    features: ['leases'],
    what: 'the clock is in doubt for ever',
    file: 'self/clock.js',
    find: `Math.abs(drift) <= this.#allowedSkewMs`,
    replace: `Math.abs(drift) < 0`,
  },
  {
    name: 'R12 purges',
    test: 'anti-entropy/clocks',
    what: 'what a peer has purged counts as removed where the clock is slow',
    file: 'anti-entropy/apply-key-state.js',
    find: `checks.mayHavePurged(own) ? result.expiredAtPeer : inferred`,
    replace: `inferred`,
  },
  {
    name: 'R13',
    features: ['items lost in memory'],
    what: 'a peer is believed that everything was removed',
    file: 'trust/removal-guard.js',
    find: `        const { items } = report;`,
    replace: `        const { items } = report;
        if (items.length > 0)
            return 'fits';`,
  },
  {
    name: 'R13 hearsay',
    features: ['items lost in memory'],
    what: 'a peer that has only heard of removals bears witness of them',
    file: 'anti-entropy/apply-key-state.js',
    find: `for (const dot of state.hearsay)`,
    replace: `for (const dot of [])`,
  },
  {
    name: 'R13 siblings',
    features: ['items lost in memory'],
    what: 'one of several values of a key goes on the word of anybody',
    file: 'anti-entropy/apply-key-state.js',
    find: `    if (inferred.length === 0)`,
    replace: `    if (inferred.length < change.siblings(state.key).length) {
        for (const item of inferred)
            change.removeAndCacheItem(item);
        return;
    }
    if (inferred.length === 0)`,
  },
  {
    name: 'R13 shown',
    features: ['items lost in memory'],
    what: 'a value goes beside any other of its key, not only beside a later one',
    file: 'data-types/hooks/item-rules.js',
    find: `peerItem.field === localItem.field &&
            compareStamps(peerItem, localItem) > 0`,
    replace: `peerItem.field === localItem.field`,
  },
  {
    name: 'R13 for ever',
    features: ['items lost in memory'],
    what: 'removals that are held back are never applied',
    file: 'trust/removal-guard.js',
    find: `mono - entry.since >= this.#settings.removalHold`,
    replace: `mono < entry.since`,
  },
  {
    name: 'R13 restart',
    test: 'trust/removal-guard',
    what: 'a start forgets the mutations that a catch-up has missed',
    file: 'trust/removal-guard.js',
    find: `replica.watermarks.state.removalCredit, mono`,
    replace: `0, mono`,
  },
  {
    name: 'R13 hour',
    test: 'trust/removal-guard',
    what: 'missed mutations are forgotten during a long catch-up',
    file: 'trust/removal-guard.js',
    find: `isCatchingUp ? 0`,
    replace: `false ? 0`,
  },
  {
    name: 'R14 stored',
    test: 'anti-entropy/two-contents',
    what: 'a start forgets the hashes of removed items',
    file: 'map/removed-item-hashes.js',
    find: `itemHash !== CANCELLED`,
    replace: `false`,
  },
  {
    name: 'R14',
    features: ['process put back'],
    what: 'each replica keeps the content of a dot that it saw first',
    file: 'anti-entropy/apply-key-state.js',
    find: `hashPrefix(own) >= hashPrefix(item)`,
    replace: `hashPrefix(own) !== ''`,
  },
  {
    name: 'R15',
    features: ['flipped bit in memory'],
    what: 'dead dots are believed however far they are from all that was heard of their actor',
    file: 'trust/dot-range-guard.js',
    find: `        if (to <= known + PLAUSIBLE_JUMP_MAX)`,
    replace: `        if (to > 0)`,
  },
  {
    name: 'R15 since',
    test: 'anti-entropy/corrupt-context',
    what: 'what a peer claims since the two compared is believed',
    file: 'anti-entropy/ranges/key-reconciliation-phase.js',
    find: ` && this.#peerView.wasDotInFetchedContext(dot)`,
    replace: ``,
  },
  {
    name: 'R15 word',
    features: ['flipped bit in memory'],
    what: 'what a peer says is removed is believed although it claims more than is',
    file: 'anti-entropy/repair-progress.js',
    find: `checks.isDead(item, state) && isPlausible()`,
    replace: `checks.isDead(item, state) && this.#peerView.isMaxCounterPlausible(change, item.actor)`,
  },
  {
    name: 'R16',
    features: ['corruption'],
    what: 'what does not decode ends the process',
    file: 'wire/link.js',
    find: `    catch {
        return 'malformed';`,
    replace: `    catch (error) {
        throw error;`,
  },
  {
    name: 'R16 behind',
    features: ['poisoned item'],
    what: 'a message with an item in it that does not decode is refused as a whole',
    file: 'anti-entropy/key-state.js',
    find: `return wire.items.length > 0 ? makeMalformedKeyPlaceholder(held, wire.items.length) : undefined;`,
    replace: `return undefined;`,
    also: [
      {
        file: 'anti-entropy/pull/single-value-keys.js',
        find: `return encodedItems.map(`,
        replace: `if (encodedItems.some((bytes, index) => !decodeItemWithChecksum(bytes, checks, index, hash)))
        return undefined;
    return encodedItems.map(`,
      },
    ],
  },
  {
    name: 'R16 pulls',
    features: ['poisoned item'],
    what: 'of the pulls of a session only the last tells what the peer has seen',
    file: 'anti-entropy/peer-view.js',
    find: `this.#pulls.some((pull) => pull.responderCovers(dot))`,
    replace: `this.#pulls.at(-1).responderCovers(dot)`,
  },
  {
    name: 'R18 peers',
    what: 'digests and answers to pulls do not wait for the sync of what they say',
    file: 'context/link-sender.js',
    find: `if (mustWait && !TYPES_WITHOUT_FSYNC.has(type))`,
    replace: `if (false)`,
  },
  {
    name: 'R18 sync',
    what: 'work that changes nothing does not sync the commits before it',
    file: 'commits/unsynced-commits.js',
    find: `if (sync && this.#hasUnsyncedCommits)`,
    replace: `if (false)`,
  },
  {
    name: 'R19 gaps',
    test: 'anti-entropy/full-map',
    what: 'an item that was skipped for its gap is not listed',
    file: 'map/change.js',
    find: `memory.skipItemForItsGap(item);`,
    replace: `memory.itemsLeftOut++;`,
  },
  {
    name: 'R19',

    what: 'a full replica is sent its skipped items again',
    file: 'anti-entropy/responder.js',
    find: `decodeContext(wire.skipped)`,
    replace: `new Map()`,
    also: [
      {
        file: 'peers/full-replica-pause.js',
        find: `mono < this.#nextReconcileAt`,
        replace: `false`,
      },
    ],
  },
  {
    name: 'repair resends',
    what: 'a pull brings all that the responder has of an actor, whatever the initiator has said',
    file: 'anti-entropy/pull/pull-responder.js',
    find: `const due = intervals.subtract(missing, intervalsOfActor(recentDots, actor));`,
    replace: `const due = mine;`,
  },
  {
    name: 'repair in vain',
    what: 'a daemon whose store has failed goes on pulling',
    file: 'links/repair-sessions.js',
    find: `if (this.#engine.commits.storeFailure !== undefined)`,
    replace: `if (false)`,
  },
]
