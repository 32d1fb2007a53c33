/** libp2p imports its key into OpenSSL for every signature, which takes longer than signing. This key is imported once. */
import { createPrivateKey, sign } from 'node:crypto'
import type { PrivateKey } from '@libp2p/interface'

const SEED_BYTES = 32

export function withNativeSigning(privateKey: PrivateKey): PrivateKey {
  if (privateKey.type !== 'Ed25519') return privateKey
  const d = Buffer.from(privateKey.raw.subarray(0, SEED_BYTES)).toString('base64url')
  const x = Buffer.from(privateKey.publicKey.raw).toString('base64url')
  const key = createPrivateKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', d, x } })
  const signing: Pick<PrivateKey, 'sign'> = { sign: (data) => sign(null, data.subarray(), key) }
  return Object.assign(Object.create(privateKey) as PrivateKey, signing)
}
