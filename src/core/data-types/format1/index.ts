/**
 * The interface of format 1. Code outside this folder imports only this file, and reads TTL subkeys
 * through `keys/ttl-subkey.ts`.
 */
export { FORMAT_1 } from './rules.ts'
export { convertFormat1Ttl, revertToFormat1Command } from './converting.ts'
// For keys that still have a TTL subkey, in either format.
export {
  expiredTtlStillHidesData,
  removeKeyTtl,
  removeOrphanTtl,
  cleanUpExpiredKeyTtl,
  firstUsableExpiry,
} from './expiry-writes.ts'
