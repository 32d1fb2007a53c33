/**
 * Ed25519 would take most of the time of a history. These stand-ins keep what the rules rely on: a signature fits one key and
 * one text. New keys and ticket ids come from the seed, because the greater key breaks a tie between rivals.
 */
import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { privateKeyFromRaw } from '@libp2p/crypto/keys'
import type { PrivateKey, PublicKey } from '@libp2p/interface'
import type { Seeded } from '../../../harness/seeded.ts'

const signatureOf = ({ raw }: PublicKey, text: Uint8Array): Buffer =>
  crypto.hash('sha512', Buffer.concat([raw, text]), 'buffer')

/** It works only while the stand-ins are in place. */
export const newKey = (): PrivateKey => privateKeyFromRaw(crypto.randomBytes(64))

/** Returns the function that brings the real ones back. */
export function useCheapKeys(random: Seeded): () => void {
  const sample = privateKeyFromRaw(new Uint8Array(64))
  const undo = [
    replace(
      Object.getPrototypeOf(sample) as object,
      'sign',
      function (this: PrivateKey, text: Uint8Array) {
        return signatureOf(this.publicKey, text)
      },
    ),
    replace(
      Object.getPrototypeOf(sample.publicKey) as object,
      'verify',
      function (this: PublicKey, text: Uint8Array, signature: Uint8Array) {
        return signatureOf(this, text).equals(signature)
      },
    ),
    replace(crypto, 'randomBytes', (count: number) => Buffer.from(random.bytes(count))),
  ]
  syncBuiltinESMExports()
  return () => {
    for (const one of undo) one()
    syncBuiltinESMExports()
  }
}

/** Unlike a mock, it records no calls. */
function replace(object: object, name: string, standIn: unknown): () => void {
  const real: unknown = Reflect.get(object, name)
  Reflect.set(object, name, standIn)
  return () => void Reflect.set(object, name, real)
}
