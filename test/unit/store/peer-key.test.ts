/** The file with the private key of a peer. */
import assert from 'node:assert/strict'
import { chmodSync, writeFileSync } from 'node:fs'
import { generateKeyPair, privateKeyToProtobuf } from '@libp2p/crypto/keys'
import { loadPeerKey } from '../../../src/store/peer-key.ts'
import { isCode } from '../../integration/contract/store-model.ts'
import { useWatchedDisk } from '../../harness/watched-disk.ts'

describe('a peer key file', () => {
  const disk = useWatchedDisk()

  it('is stable across loads, and its mode is reset to 600', async () => {
    const made = await loadPeerKey(disk.at('key'))
    chmodSync(disk.at('key'), 0o644)
    assert.ok(made.equals(await loadPeerKey(disk.at('key'))), 'the key has changed')
    assert.equal(disk.mode('key'), '600')
  })

  const wrong: Record<string, () => Promise<Uint8Array>> = {
    'it cannot be decoded': async () => Buffer.from('nonsense'),
    'it has a key of type secp256k1': async () =>
      privateKeyToProtobuf(await generateKeyPair('secp256k1')),
    'its public half does not belong to its private half': async () =>
      privateKeyToProtobuf(await generateKeyPair('Ed25519')).fill(0, 4, 36),
  }
  for (const [why, make] of Object.entries(wrong)) {
    it(`is rejected if ${why}`, async () => {
      writeFileSync(disk.at('key'), await make())
      await assert.rejects(loadPeerKey(disk.at('key')), isCode('STORE_DAMAGED', why))
    })
  }
})
