/**
 * `conflicts.jsonl` in the data directory. If two contents have the same dot, one of them loses
 * (R14 dot-conflict) and is written here, one JSON object per line, so that no acknowledged write
 * disappears silently. The size is limited: a full file is renamed to `conflicts.old.jsonl`, and
 * replaces the previous one.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { rename, stat } from 'node:fs/promises'
import path from 'node:path'
import { fromBinaryString, toHex } from '../../core/dots/bytes.ts'
import type { Item } from '../../core/items/item.ts'
import type { Log } from '../../log.ts'
import { appendDurably } from '../../store/durable-files.ts'

const FILE = 'conflicts.jsonl'
const OLD_FILE = 'conflicts.old.jsonl'
/** A file of this size gets no more lines. */
const FILE_BYTES_MAX = 16 * 1024 * 1024

export class ConflictFile {
  readonly #directory: string
  readonly #log: Log
  #tail: Promise<void> = Promise.resolve()

  constructor(directory: string, log: Log) {
    this.#directory = directory
    this.#log = log
  }

  add(peer: string, kept: Item, lost: Item): void {
    const line = {
      time: new Date().toISOString(),
      peer,
      dot: { actor: toHex(lost.actor), counter: lost.counter },
      lost: itemContentJson(lost),
      kept: itemContentJson(kept),
    }
    this.#tail = this.#tail
      .then(() => this.#append(`${JSON.stringify(line)}\n`))
      .catch((error: unknown) => {
        this.#log.error({ err: error, ...line.dot }, `${FILE} cannot be written`)
      })
  }

  /** Resolves when everything that was added so far is written. */
  waitForFlush(): Promise<void> {
    return this.#tail
  }

  async #append(line: string): Promise<void> {
    const file = path.join(this.#directory, FILE)
    const size = await stat(file).then(
      (found) => found.size,
      () => 0,
    )
    if (size >= FILE_BYTES_MAX) await rename(file, path.join(this.#directory, OLD_FILE))
    await appendDurably(file, line, 0o600)
  }
}

/** As text if it is text, and always as bytes. */
function itemContentJson(item: Item): Record<string, unknown> {
  const key = Buffer.from(fromBinaryString(item.key))
  const value = Buffer.from(item.value())
  return {
    key: key.toString(),
    keyBase64: key.toString('base64'),
    valueBase64: value.toString('base64'),
    time: item.ms,
    ...(item.expiry === 0 ? {} : { expiresAt: item.expiry }),
  }
}
