/** Finds the keys that writes create, where that matters: for the event `new`, and for SET NX. */
import type { Arguments } from '../commands/arguments.ts'
import type { Shared, Write, WriteCommand } from '../commands/command.ts'
import { keyPositions } from '../commands/keys.ts'
import { isSetIfAbsent, isWriteIfAbsent } from '../commands/if-absent.ts'
import { loadingError } from '../connection/access.ts'
import { keyExists } from '../db/values.ts'

type Host = Pick<Shared, 'accessEvents' | 'claims' | 'isSyncing'>

export class CreatedKeys {
  readonly #host: Host
  readonly #created: { key: string; claimed: Uint8Array | undefined }[] = []

  constructor(host: Host) {
    this.#host = host
  }

  /** Wraps a write so that it records the keys that it creates. It returns the write itself if nobody needs them. */
  trackCreatedKeys(command: WriteCommand, args: Arguments, write: Write): Write {
    const needsAbsence = isWriteIfAbsent(command, args)
    if (needsAbsence && this.#host.isSyncing()) {
      return () => {
        throw loadingError()
      }
    }
    const claims = needsAbsence && isSetIfAbsent(command, args)
    if (!claims && !this.#host.accessEvents.isEnabled('new')) return write
    let absent: number[] | undefined
    return (txn) => {
      absent ??= keyPositions(command, args).filter((at) => !keyExists(txn, args.key(at)))
      const reply = write(txn)
      for (const at of absent) {
        const key = args.key(at)
        const claimed = claims ? args.bytes(at + 1) : undefined
        if (keyExists(txn, key)) this.#created.push({ key, claimed })
      }
      return reply
    }
  }

  /** Announces the created keys, when the writes are on the disk. */
  emitNewKeyEvents(): void {
    for (const { key, claimed } of this.#created) {
      this.#host.accessEvents.emit('new', key)
      if (claimed !== undefined) this.#host.claims.trackWrittenValue(key, claimed)
    }
  }
}
