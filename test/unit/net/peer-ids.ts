/** Valid peer ids for tests that need no keys. */
import { publicKeyFromRaw } from '@libp2p/crypto/keys'
import { peerIdFromPublicKey } from '@libp2p/peer-id'

/** A smaller number gives an id that sorts earlier. */
export function peerId(number: number): string {
  const key = Buffer.alloc(32)
  key.writeUInt32BE(number)
  return String(peerIdFromPublicKey(publicKeyFromRaw(key)))
}
