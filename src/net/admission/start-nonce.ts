/**
 * The start nonce of a process: the time, then random bytes. It differs for every process, and has the order of their
 * starts.
 */
import { randomBytes } from 'node:crypto'

const TIME_BYTES = 6
const RANDOM_BYTES = 10

export function createStartNonce(): Buffer {
  const nonce = Buffer.alloc(TIME_BYTES + RANDOM_BYTES)
  nonce.writeUIntBE(Date.now(), 0, TIME_BYTES)
  randomBytes(RANDOM_BYTES).copy(nonce, TIME_BYTES)
  return nonce
}
