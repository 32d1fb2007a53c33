/**
 * The interface of format 1. Code outside this folder imports only this file, and reads TTL cells
 * through `cells/ttl-cell.ts`.
 */
export { FORMAT_1 } from './rules.ts'
export { convertFormat1Ttl, revertToFormat1Command } from './converting.ts'
// For keys that still have a TTL cell, in either format.
export {
  expiredTtlStillHidesData,
  removeKeyTtl,
  removeOrphanTtl,
  cleanUpExpiredKeyTtl,
  firstUsableExpiry,
} from './expiry-writes.ts'
