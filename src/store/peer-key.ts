/**
 * The identity of the peer: an Ed25519 key in the encoding of libp2p (the protobuf message PrivateKey). Only its owner may
 * read the file. Whoever has the key is this peer.
 */
import { readFile, stat } from 'node:fs/promises'
import { generateKeyPair, privateKeyFromProtobuf, privateKeyToProtobuf } from '@libp2p/crypto/keys'
import type { PrivateKey } from '@libp2p/interface'
import { HearsayError } from '../errors.ts'
import { chmodIfOwn, unlessMissing, writeFileAtomic } from './durable-files.ts'

const FILE_MODE = 0o600
/** Signed and verified once at the start, because a key pair with a damaged half can still be decoded. */
const PROBE = Uint8Array.of(0x68, 0x65, 0x61, 0x72, 0x73, 0x61, 0x79)

/** The identity in `file`. If the file is missing, `first` or else a new identity is saved. */
export async function loadPeerKey(
  file: string,
  keyIfFileMissing?: Uint8Array,
): Promise<PrivateKey> {
  const encoded = await unlessMissing(readFile(file))
  if (encoded === undefined) {
    const key = await (keyIfFileMissing === undefined
      ? generateKeyPair('Ed25519')
      : decode(file, keyIfFileMissing))
    await writeFileAtomic(file, privateKeyToProtobuf(key), FILE_MODE)
    return key
  }
  const key = await decode(file, encoded)
  // Also if it came from a backup with another mode. On a volume, it may belong to the user that the container had before.
  if (((await stat(file)).mode & 0o777) !== FILE_MODE) await chmodIfOwn(file, FILE_MODE)
  return key
}

async function decode(file: string, encoded: Uint8Array): Promise<PrivateKey> {
  let key: PrivateKey
  try {
    key = privateKeyFromProtobuf(encoded)
  } catch (error) {
    throw corruptIdentityError(file, `it cannot be decoded (${String(error)})`, error)
  }
  if (key.type !== 'Ed25519') throw corruptIdentityError(file, `it has a key of type ${key.type}`)
  if (!(await isValidKeyPair(key)))
    throw corruptIdentityError(file, 'its public half does not belong to its private half')
  return key
}

async function isValidKeyPair(key: PrivateKey): Promise<boolean> {
  try {
    return await key.publicKey.verify(PROBE, await key.sign(PROBE))
  } catch {
    // Node rejects a mismatched pair when it signs.
    return false
  }
}

function corruptIdentityError(file: string, what: string, cause?: unknown): HearsayError {
  return new HearsayError(
    'STORE_DAMAGED',
    `the identity file ${file} is damaged: ${what}. Restore it from a backup, or move it away: the daemon then starts ` +
      `with a new peer id, and keeps its data`,
    { cause },
  )
}
