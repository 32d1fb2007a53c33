/**
 * Runs the daemon's own Redis commands on a map in memory.
 *
 * Its clock stays at 0, so nothing expires, as while Redis loads a file. A key was alive when the next command ran, which may
 * have renewed it. Where a key did expire, Redis has written a DEL.
 */
import { crc32 } from 'node:zlib'
import { VALUE_BYTES_MAX } from '../../api/limits.ts'
import { runCommandStep } from '../../core/data-types/write/command-step.ts'
import { mergedValueBytes, visibleKeyType } from '../../core/data-types/read/reading.ts'
import { COLLECTIONS, isCollection } from '../../api/data-types.ts'
import type { Collection } from '../../api/data-types.ts'
import { COLLECTION_MODULES } from '../../core/data-types/types/registry.ts'
import { readMemberScore } from '../../core/data-types/types/sorted-set.ts'
import { Change } from '../../core/map/change.ts'
import type { WriteRejection } from '../../core/memory/write-rejection.ts'
import { Replica } from '../../core/map/replica.ts'
import { bytesOfLatin1 } from '../../util/latin1.ts'
import { Arguments } from '../../redis/commands/arguments.ts'
import type { ReadCommand, WriteCommand } from '../../redis/commands/command.ts'
import { committedView } from '../../redis/db/read-view.ts'
import type { Reply } from '../../redis/resp/reply.ts'
import { readStringValueBytes, expiryTimeOf } from '../../redis/db/values.ts'
import { readCollectionEntries } from '../../redis/db/results.ts'
import type { Entry, RedisKey } from './keys.ts'

/** This map has no peers, so a hash only has to tell items apart (`isSameItem`), also from those of another import. */
function checksum(bytes: Uint8Array): Uint8Array {
  const hash = Buffer.alloc(16)
  hash.writeUInt32BE(crc32(bytes))
  return hash
}

const noop = (): void => undefined

export class MemoryMap {
  readonly #replica = new Replica(checksum)
  readonly #view = committedView(this.#replica, 0)
  readonly #writer = { actor: 'import'.padEnd(16), head: 0 }

  /** Throws a `Failure` where the command itself finds the fault. */
  write(command: WriteCommand, words: readonly Uint8Array[]): WriteRejection | undefined {
    const write = command.prepare(new Arguments(words, 0), noop)
    for (;;) {
      const change = new Change(this.#replica)
      const host = {
        change,
        writer: this.#writer,
        wall: 0,
        latestWall: 0,
        clockInDoubt: false,
        hash: checksum,
        limits: { valueBytes: VALUE_BYTES_MAX, siblings: 1 },
        isWhole: false,
      }
      const result = runCommandStep(host, write)
      if ('refusal' in result) return result.refusal
      change.apply()
      if (result.isDone) return undefined
    }
  }

  read(command: ReadCommand, words: readonly Uint8Array[]): Reply {
    return command.run(this.#view, new Arguments(words, 0))
  }

  has(key: string): boolean {
    return visibleKeyType(this.#view, key, 0) !== undefined
  }

  isCollection(key: string): boolean {
    return isCollection(visibleKeyType(this.#view, key, 0))
  }

  /** 0 if the member is not there. */
  score(key: string, member: string): number {
    return readMemberScore(this.#view, key, member, 0) ?? 0
  }

  get(key: string): Pick<RedisKey, 'value' | 'expiresAt'> | undefined {
    const type = visibleKeyType(this.#view, key, 0)
    if (type === undefined) return undefined
    const expiresAt = expiryTimeOf(this.#view, key) || undefined
    if (type === 'string' || type === 'counter') {
      return { expiresAt, value: { type: 'string', bytes: readStringValueBytes(this.#view, key)! } }
    }
    return { expiresAt, value: { type, entries: this.#entries(key, type) } }
  }

  *#entries(key: string, kind: Collection): Generator<Entry> {
    const type = COLLECTIONS[kind]
    for (const { field, value: subkey } of readCollectionEntries(this.#view, key, type.tag)) {
      const name = bytesOfLatin1(type.name === undefined ? '' : field)
      const value = COLLECTION_MODULES[kind].merged?.(subkey) ?? mergedValueBytes(subkey)
      yield type.value === undefined ? { name } : { name, value }
    }
  }
}
