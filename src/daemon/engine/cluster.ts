/** How the identifiers of a daemon are made: the hash of items, the id of a map, and the part of an actor that names its peer. */
import { createHash, hash as hashAtOnce } from 'node:crypto'
import type { Hash } from '../../core/items/item.ts'
import type { LeafKey } from '../../config/key-file.ts'

const HASH_BYTES = 16
/**
 * This runs for every item that arrives or is loaded. An object of `createHash` takes twice as long as the hashing itself,
 * for an item of a few hundred bytes, and the garbage collector needs as much again. So smaller inputs are copied behind
 * the key and hashed in one call.
 */
const AT_ONCE_BYTES_MAX = 16 * 1024

/** The key of a store that was created without a network key. All such daemons are in the same, local cluster, on loopback only. */
const LOCAL_CLUSTER: LeafKey = {
  clusterId: new Uint8Array(16),
  fingerprintKey: new Uint8Array(32),
}

export interface Cluster {
  id: Uint8Array
  local: boolean
  /** The id of the `default` map of this cluster. */
  map: Uint8Array
  hash: Hash
}

export function deriveClusterIdentity(key: LeafKey | undefined): Cluster {
  const { clusterId, fingerprintKey } = key ?? LOCAL_CLUSTER
  return {
    id: clusterId,
    local: key === undefined,
    map: mapId(clusterId, 'default'),
    hash: createKeyedHash(fingerprintKey),
  }
}

/** 16 bytes: the hash of cluster id and map name. */
export function mapId(clusterId: Uint8Array, name: string): Uint8Array {
  const hash = createHash('sha256').update('hearsay map\0').update(clusterId).update(name)
  return hash.digest().subarray(0, 16)
}

/** The name of the cluster's daemons on the local network. It differs between clusters, and reveals nothing about them. */
export function mdnsServiceName(clusterId: Uint8Array): string {
  const hash = createHash('sha256').update('hearsay service\0').update(clusterId).digest('hex')
  return `hearsay-${hash.slice(0, 16)}`
}

/**
 * SHA-256 of key and bytes, truncated to 128 bits. The key has a fixed length and the output is truncated, so nobody can extend a
 * message with a known hash. Without the key, nobody can predict a sum of hashes or construct one.
 */
function createKeyedHash(key: Uint8Array): Hash {
  const input = new Uint8Array(key.length + AT_ONCE_BYTES_MAX)
  input.set(key)
  return (bytes) => {
    if (bytes.length > AT_ONCE_BYTES_MAX) {
      return createHash('sha256').update(key).update(bytes).digest().subarray(0, HASH_BYTES)
    }
    input.set(bytes, key.length)
    const text = hashAtOnce('sha256', input.subarray(0, key.length + bytes.length), 'binary')
    const hash = new Uint8Array(HASH_BYTES)
    for (let i = 0; i < HASH_BYTES; i++) hash[i] = text.charCodeAt(i)
    return hash
  }
}

/** 8 bytes: the second half of every actor id of this peer. */
export function peerHash(peerId: string): Uint8Array {
  return createHash('sha256').update('hearsay peer\0').update(peerId).digest().subarray(0, 8)
}
