/** The store record of garbage collection (`expiry/gc/ledger-keeper.ts`). A damaged one counts as missing. */
import { fromBinaryString, sameBytes, toBinaryString } from '../dots/bytes.ts'
import type { Hash } from '../items/item.ts'
import { GcLedger } from '../wire/messages.ts'
import { decodeAuxiliaryRecord, encodeAuxiliaryRecord } from './change-log/change-log.ts'
import type { RawRecord } from './records/raw-batch.ts'
import { HASH_BYTES } from './records/record-layout.ts'

/** The number before that of the watermarks. */
const RECORD_NUMBER = 2 ** 32 - 2

export class StoredGcLedger {
  /** Writes must not join or change a key incarnation whose deadline is up to this (E21 promise-to-refuse). */
  frozenUntil = 0
  #loaded: GcLedger | undefined

  /** False if the record is another one. */
  tryLoadRecord(record: RawRecord, hash: Hash): boolean {
    const { bytes } = decodeAuxiliaryRecord(record, RECORD_NUMBER) ?? {}
    if (bytes === undefined) return false
    const body = bytes.subarray(HASH_BYTES)
    if (sameBytes(hash(body), bytes.subarray(0, HASH_BYTES))) this.#loaded = GcLedger.decode(body)
    return true
  }

  /** It is outdated once an engine has run, so a second engine on this replica gets none. */
  take(): GcLedger | undefined {
    const loaded = this.#loaded
    this.#loaded = undefined
    return loaded
  }

  encode(ledger: GcLedger, hash: Hash): RawRecord {
    const body = GcLedger.encode(ledger)
    const checked = toBinaryString(hash(body)) + toBinaryString(body)
    return encodeAuxiliaryRecord(RECORD_NUMBER, fromBinaryString(checked))
  }
}
