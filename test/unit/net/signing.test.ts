import assert from 'node:assert/strict'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { withNativeSigning } from '../../../src/net/gossip/signing.ts'

describe('the key that signs gossip', () => {
  it('makes signatures that libp2p accepts from this peer', async () => {
    const key = await generateKeyPair('Ed25519')
    const signing = withNativeSigning(key)
    const payload = Buffer.from('a payload')
    assert.ok(await key.publicKey.verify(payload, await signing.sign(payload)))
    assert.ok(signing.publicKey.equals(key.publicKey))
  })
})
