/**
 * The entry point to data format 1, the legacy format of releases up to 0.2.0. Other code imports
 * only this file. The exception is `keys/ttl-subkey.ts`, which reads this format's TTLs.
 */
export { FORMAT_1 } from './rules.ts'
export { makeTtlUpgradeCommand, makeFormatDowngradeCommand } from './format-conversion.ts'
// Still needed in data format 2: a TTL that was set before the upgrade stays encoded in format 1.
export {
  shouldCleanUpExpiredKeyTtl,
  removeKeyTtl,
  removeOrphanTtl,
  cleanUpExpiredKeyTtl,
  pickExpiryAvoidingEndedIncarnations,
} from './expiry-writes.ts'
