/** For each rule of readers in docs/internals/maps.md, mutations of the compiled core that break just that rule. */
import type { Mutation } from './rules.ts'

const MUTATIONS: readonly Mutation[] = [
  {
    name: 'L5',
    test: 'readers/member',
    what: 'a reader is a peer',
    file: 'links/peer-links.js',
    find: `return this.readers.addLink(peerId);`,
    replace: `;`,
  },
  {
    name: 'L6',
    what: 'a reader writes by itself, as a peer does',
    file: 'engine/engine.js',
    find: `reader?.earlyRemovals.deferPrematureRemovals(change);`,
    replace: `const policy = { isReadOnly: false };`,
  },
  {
    name: 'L7',
    what: 'a reader removes an expiry record before its values',
    file: 'engine/engine.js',
    find: `reader?.earlyRemovals.deferPrematureRemovals(change);`,
    replace: `;`,
  },
  {
    name: 'L8 ahead',
    test: 'readers/reader',
    features: ['reader', 'fleet restored'],
    what: 'a reader does not notice dots that its member lacks',
    file: 'anti-entropy/pull/pull-phase.js',
    find: `this.#channel.host.divergenceListener?.recordDotsAhead(lacked);`,
    replace: `;`,
  },
  {
    name: 'L8 dead',
    test: 'readers/reader',
    features: ['reader loses items'],
    what: 'a reader does not notice items of its member that are dead here',
    file: 'anti-entropy/ranges/range-reconciliation-phase.js',
    find: `candidates.unmatched = [];`,
    replace: `;`,
  },
  {
    name: 'L8 resync',
    test: 'readers/reader',
    features: ['reader', 'fleet restored'],
    what: 'a resync keeps the context',
    file: 'readers/resync.js',
    find: `change.resetContextToStoredDots();`,
    replace: `;`,
  },
  {
    name: 'L10 leaf',
    what: 'a member does not tell its leaves that it is stale',
    file: 'links/repair-sessions.js',
    find: `isLeafLink ? this.#localReplicaAge() : undefined`,
    replace: `undefined`,
  },
  {
    name: 'L10 member',
    what: 'a writing leaf keeps its member complete',
    file: 'links/repair-sessions.js',
    find: `const isRecent = !isLeaf &&`,
    replace: `const isRecent =`,
    also: [
      { file: 'links/repair-sessions.js', find: `(isLeaf || isSuspected)`, replace: `isSuspected` },
    ],
  },
]

export const READER_MUTATIONS = MUTATIONS.map((one): Mutation => ({ features: ['reader'], ...one }))
