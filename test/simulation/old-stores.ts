/** The recorded fleets of data format 1 (`compat/released/diverged.ts`), as disks and expected keys of simulated nodes. */
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { readKeyFile } from '../../src/config/key-file.ts'
import { fromBinaryString, toBinaryString } from '../../src/core/dots/bytes.ts'
import { decodeItem } from '../../src/core/items/item.ts'
import { Change } from '../../src/core/map/change.ts'
import { Loader } from '../../src/core/map/records/loader.ts'
import type { LoadedReplica } from '../../src/core/map/records/loader.ts'
import type { RawBatch } from '../../src/core/map/records/raw-batch.ts'
import { encodeBatch } from '../../src/core/map/records/records.ts'
import { Replica } from '../../src/core/map/replica.ts'
import { deriveClusterIdentity, peerHash } from '../../src/daemon/engine/cluster.ts'
import { openDataDirectory } from '../../src/store/data-dir.ts'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { DIVERGED, divergedPath, MEMBERS, timesOf } from '../compat/released/diverged.ts'
import type { Times } from '../compat/released/diverged.ts'
import { privateCopy } from '../compat/released/stored.ts'
import { quickHash } from '../harness/quick-hash.ts'
import type { View } from '../harness/redis-model.ts'
import { SimNode } from '../harness/sim-node.ts'

export interface OldFleet extends Times {
  name: string
  /** For each member, one commit with all that its store has, in data format 1. */
  stores: RawBatch[]
  /** What the recording release converged to, and what it showed at `laterAt`. */
  now: Map<string, View>
  later: Map<string, View>
}

interface ExportedKey {
  key: string
  siblings: { value?: string; kind?: string; expiresAt?: number }[]
  fields?: { field: string; value: string }[]
  members?: { member: string }[]
}

function viewsOf(file: string): Map<string, View> {
  const lines = readFileSync(file, 'utf8').trimEnd().split('\n')
  return new Map(
    lines.map((line) => {
      const { key, siblings, fields, members } = JSON.parse(line) as ExportedKey
      const parts = fields?.map(({ field, value }) => [field, value] as const) ??
        members?.map(({ member }) => [member, ''] as const) ?? [['', siblings[0]!.value!] as const]
      const type = fields ? 'hash' : members ? 'set' : 'string'
      const deadline = Math.max(...siblings.map(({ expiresAt = Infinity }) => expiresAt))
      return [key, { type, subkeys: new Map(parts), deadline }]
    }),
  )
}

/** The simulator has another hash function, and its nodes must be the writers: some upkeep is done only by those. */
function forSimulator({ replica, meta }: LoadedReplica, peerHashes: readonly string[]): RawBatch {
  const rename = (bytes: string): string =>
    peerHashes.reduce(
      (text, old, index) => text.split(old).join(toBinaryString(new SimNode(index, 0).peerHash)),
      bytes,
    )
  const change = new Change(new Replica(quickHash))
  for (const { envelope } of replica.fromDot('', 0))
    change.add(decodeItem(fromBinaryString(rename(toBinaryString(envelope))), quickHash)!)
  for (const [actor, seen] of replica.context)
    for (let at = 0; at < seen.length; at += 2)
      change.markSeen(rename(actor), seen[at]!, seen[at + 1])
  return encodeBatch(change, meta, quickHash)
}

async function readFleet(name: string): Promise<OldFleet> {
  const scratch = mkdtempSync(path.join(tmpdir(), 'hearsay-old-fleet-'))
  try {
    const key = readKeyFile(privateCopy(divergedPath(name, 'fleet.key'), scratch))
    const [loaded, peerHashes]: [LoadedReplica[], string[]] = [[], []]
    for (const member of MEMBERS) {
      cpSync(divergedPath(name, member), path.join(scratch, member), { recursive: true })
      const data = await openDataDirectory(path.join(scratch, member))
      const loader = new Loader(deriveClusterIdentity(key).hash)
      for await (const records of data.store.load((what) => loader.damaged(what)))
        loader.add(records)
      await data.close()
      loaded.push(loader.finish())
      peerHashes.push(toBinaryString(peerHash(String(peerIdFromPrivateKey(data.identity)))))
    }
    if (loaded.some(({ damage, meta }) => damage.length > 0 || meta.history !== undefined))
      throw new Error(`${name} is not an intact fleet of data format 1`)
    return {
      name,
      ...timesOf(name),
      stores: loaded.map((one) => forSimulator(one, peerHashes)),
      now: viewsOf(divergedPath(name, 'map.jsonl')),
      later: viewsOf(divergedPath(name, 'later.jsonl')),
    }
  } finally {
    rmSync(scratch, { recursive: true })
  }
}

export const OLD_FLEETS = await Promise.all(DIVERGED.map(({ name }) => readFleet(name)))
