/**
 * The handshake of a leaf (L2 no-secret-for-leaves). It is that of `admission/admission.ts`, with a
 * secret that is derived from the fingerprint key. A leaf has that key, and none of the fleet's
 * secrets. It never changes, so a leaf that was offline during a rotation still connects.
 *
 * Every leaf has this secret, also a removed one. So it proves nothing of a peer: the roster alone says who is a leaf, and who a member.
 */
import { createHmac } from 'node:crypto'
import { noise } from '@chainsafe/libp2p-noise'
import type { NoiseComponents } from '@chainsafe/libp2p-noise'
import type { ConnectionEncrypter } from '@libp2p/interface'
import { handshakeParametersOf } from '../admission/admission.ts'
import { coalesceWrites } from '../libp2p/patches/write-coalescing.ts'

const LEAF_SUFFIX = '/leaf/1'

export function leafHandshakeOf(fingerprintKey: Uint8Array): {
  protocol: string
  prologue: Uint8Array
} {
  const secret = createHmac('sha256', fingerprintKey).update('hearsay/1 leaf secret').digest()
  const { protocol, prologue } = handshakeParametersOf(secret)
  return { protocol: protocol + LEAF_SUFFIX, prologue }
}

/** It negotiates no muxer: the frames of one link follow directly. */
export function createLeafEncrypter(
  fingerprintKey: Uint8Array,
  components: NoiseComponents,
): ConnectionEncrypter {
  const { protocol, prologue } = leafHandshakeOf(fingerprintKey)
  const inner = noise({ prologueBytes: prologue })(components)
  const noMuxer = { skipStreamMuxerNegotiation: true }
  return {
    protocol,
    secureInbound: (connection, options) =>
      inner.secureInbound(coalesceWrites(connection), { ...options, ...noMuxer }),
    secureOutbound: (connection, options) =>
      inner.secureOutbound(coalesceWrites(connection), { ...options, ...noMuxer }),
  }
}
