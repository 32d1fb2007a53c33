/**
 * The entry point to the data types for the daemon and the Redis commands. `api/data-types.ts`
 * lists the types.
 */
export { encodeSubkey, subkeyPrefix, isSubkey, userKeyOf, parseSubkey } from './keys/subkeys.ts'
export type { ParsedSubkey } from './keys/subkeys.ts'
export {
  DATABASE_COUNT,
  DATABASES_PREFIX,
  databaseOf,
  belongsToDatabase,
  databasePrefix,
} from './keys/databases.ts'
export { CommittedView, createCommittedView } from './keys/map-view.ts'
export type { MapView } from './keys/map-view.ts'
export { compareByScoreThenField } from './keys/rank-indexes.ts'
export type { RankedElement, ReadonlyRankIndex } from './keys/rank-indexes.ts'
export {
  storedKeysFrom,
  storedKeysIn,
  mergeSortedKeys,
  countVisibleElements,
  snapshotSetMembers,
} from './keys/user-keys.ts'
export type { UserKeyRange } from './keys/user-keys.ts'
export { parseDecimal } from './counter/decimals.ts'
export { isTombstone } from './counter/item-state.ts'
export { isInKeyIncarnations, isKeyTtlExpired, keyTtlOf, keyTtlState } from './old-ttl/reading.ts'
export { countKeysFromIndexes } from './read/count-keys.ts'
export { updateKeyIndexes } from './read/key-expiry.ts'
export { keysWithConcurrentItems, mayHaveSiblings, possibleValues } from './read/possible-values.ts'
export { SnapshotView } from './read/snapshot-view.ts'
export { normalizeRankRange, getRankIndex } from './read/rank-access.ts'
export {
  mergedValueBytes,
  parseDecimalBytes,
  visibleElementsSorted,
  visibleElements,
  hasExpiringValue,
  keyExpiryTime,
  hasFixedTtl,
  parseRedisInteger,
  isVisible,
  visibleKeyType,
  readMergedValue,
} from './read/reading.ts'
export type { MergedValue, KeyType } from './read/reading.ts'
export { encodeScore, mergeScores } from './read/scores.ts'
export { readVisibleValues, visibleValuesOfSiblings } from './read/visible-values.ts'
export type { VisibleValue } from './read/visible-values.ts'
export { COLLECTION_MODULES } from './types/registry.ts'
export { keyIncarnationsWithElements, unexpiredSiblings } from './incarnations/item-expiry.ts'
export { INCARNATION_ZERO } from './incarnations/key-incarnation.ts'
export type { KeyIncarnation } from './incarnations/key-incarnation-entry.ts'
export { increment, incrementFloat } from './types/counter.ts'
export { setField } from './types/hash.ts'
export {
  createListMatcher,
  createListReader,
  listElementValue,
  pushSideOfElement,
  pushElements,
  makeRemoveEqualCommand,
  makeTrimListCommand,
} from './types/list.ts'
export type { ListEnd } from './types/list.ts'
export { addMember } from './types/set.ts'
export { incrementScore, readMemberScore, setScore } from './types/sorted-set.ts'
export { makeSetStringCommand } from './types/string.ts'
export { OperationBatch } from './write/operation-batch.ts'
export type { LocalOperation, LocalResult } from './write/operation-batch.ts'
export { removeItems, removeKey } from './write/item-writes.ts'
export {
  removeCollectionElement,
  makeRemoveByRankCommand,
  makeExpireCommand,
} from './write/key-writes.ts'
export { makeReplaceCommand } from './write/key-replacement.ts'
export type { NewCollection } from './write/key-replacement.ts'
export { makeCopyOrRenameCommand } from './write/copy-rename.ts'
export { makeRestoreCommand } from './write/key-restore.ts'
export { Pipeline } from './write/pipeline.ts'
export type { PipelinedCommand } from './write/pipeline.ts'
export { RefusedWrite } from './write/refusals.ts'
export { runStep, STEP_MUTATIONS_MAX, UNFINISHED, Yield } from './write/commit-work-limit.ts'
export { decideOnce } from './write/transaction.ts'
export type { Command, MutationDots, WriteRequest, WriteTransaction } from './write/transaction.ts'
