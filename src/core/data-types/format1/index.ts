/**
 * The entry point to data format 1, the legacy format of releases up to 0.2.0. Other code imports
 * only this file. The exception is `keys/ttl-subkey.ts`, which reads this format's TTLs.
 */
export { FORMAT_1 } from './rules.ts'
export { upgradeTtlToDataFormat2, makeFormatDowngradeCommand } from './format-conversion.ts'
// These are needed after the upgrade to data format 2 as well, because keys keep their old TTLs.
export {
  shouldCleanUpExpiredKeyTtl,
  removeKeyTtl,
  removeOrphanTtl,
  cleanUpExpiredKeyTtl,
  pickExpiryAvoidingEndedIncarnations,
} from './expiry-writes.ts'
