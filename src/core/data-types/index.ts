/**
 * The entry point to the data types for the daemon and the Redis commands. `api/data-types.ts`
 * lists the types.
 */
export { encodeSubkey, subkeyPrefix, isSubkey, userKeyOf, parseSubkey } from './keys/subkeys.ts'
export type { Subkey } from './keys/subkeys.ts'
export {
  DATABASE_COUNT,
  DATABASES,
  databaseOf,
  belongsToDatabase,
  databasePrefix,
} from './keys/databases.ts'
export { CommittedView, createCommittedView } from './keys/map-view.ts'
export type { MapView } from './keys/map-view.ts'
export { compareRanked } from './keys/orders.ts'
export type { Ranked, Ranks } from './keys/orders.ts'
export {
  keysFrom,
  keysIn,
  mergeSortedNames,
  countVisibleElements,
  snapshotOfSet,
} from './keys/user-keys.ts'
export type { KeyInterval } from './keys/user-keys.ts'
export { parseDecimal } from './counter/decimals.ts'
export { isTombstone } from './counter/item-counts.ts'
export { isInGenerations, isKeyTtlExpired, keyTtlOf, keyTtlState } from './keys/ttl-subkey.ts'
export { countKeys } from './read/key-count.ts'
export { updateKeyIndexes } from './read/key-ends.ts'
export { SnapshotView } from './read/past-view.ts'
export { normalizeRankRange, getRankIndex } from './read/ordered.ts'
export {
  mergedValueBytes,
  parseDecimalBytes,
  entriesInOrder,
  entriesOf,
  keyExpiryTime,
  hasFixedTtl,
  parseRedisInteger,
  isVisible,
  visibleKeyType,
  readMergedValue,
} from './read/reading.ts'
export type { MergedValue, KeyKind } from './read/reading.ts'
export { encodeScore, mergeScores } from './read/scores.ts'
export { readVisibleValues, visibleValuesOfSiblings } from './read/shown.ts'
export type { VisibleValue } from './read/shown.ts'
export { MODULES } from './types/all.ts'
export { increment, incrementFloat } from './types/counter.ts'
export { setField } from './types/hash.ts'
export { elementAt, listEndOf, pushElements, removeElements, trimList } from './types/list.ts'
export type { End } from './types/list.ts'
export { addMember } from './types/set.ts'
export { incrementScore, scoreAt, setScore } from './types/sorted-set.ts'
export { setString } from './types/string.ts'
export { Operations } from './write/operations.ts'
export type { LocalOperation, LocalResult } from './write/operations.ts'
export { clearInternalKey } from './write/format2.ts'
export {
  removeCollectionElement,
  removeKey,
  removeElementsByRank,
  setExpiry,
} from './write/key-writes.ts'
export { makeReplaceCommand } from './write/replacement.ts'
export type { NewCollection } from './write/replacement.ts'
export { makeTransferCommand } from './write/transfer.ts'
export { NoRequestMemory } from './write/budget.ts'
export { RefusedWrite } from './write/refusals.ts'
export { runStep, STEP_MUTATIONS_MAX, UNFINISHED, Yield } from './write/step-limit.ts'
export type { Command, Mutated, WriteRequest, WriteTransaction } from './write/transaction.ts'
