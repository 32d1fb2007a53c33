/** Turns the keys of a source into the writes that restore them. A key is one write, unless it is too large for that. */
import { randomBytes } from 'node:crypto'
import { RESTORE_ID_LENGTH } from '../api/key-restore.ts'
import type { ExistingKeyPolicy, KeyRestore, RestoredPart } from '../api/key-restore.ts'
import type { ImportedKey } from '../control/format/import-json.ts'
import { RESTORE_PARTS_MAX } from '../control/format/limits.ts'
import type { FileKey } from './file-key.ts'

/** About what the JSON of a part takes besides its bytes. */
const PART_OVERHEAD_BYTES = 32

export interface FileRestore {
  /** Where its key begins. */
  line: number
  restore: KeyRestore
}

export class RestoreBuilder {
  readonly #existing: ExistingKeyPolicy
  readonly #bytesMax: number
  readonly #id = randomBytes(RESTORE_ID_LENGTH).toString('base64url').slice(0, RESTORE_ID_LENGTH)
  /** The write that still takes parts. Only the next line tells whether a collection has ended. */
  #open: FileRestore | undefined
  #bytes = 0
  /** How many elements the source has announced for the open key, and not brought yet. */
  #missing = 0

  constructor(existing: ExistingKeyPolicy, bytesMax: number) {
    this.#existing = existing
    this.#bytesMax = bytesMax
  }

  /** The line of the key that is not completely handed out. */
  get openLine(): number | undefined {
    return this.#open?.line
  }

  get isOpenKeyIncomplete(): boolean {
    return this.#open !== undefined && this.#missing > 0
  }

  /** Returns the writes that are complete now. */
  add({ line, key }: FileKey): FileRestore[] {
    const ready = this.#continues(key) ? [] : this.flush()
    if (this.#open === undefined) this.#begin(line, key)
    for (const part of partsOf(key)) {
      const name = part.field ?? part.member
      const bytes = PART_OVERHEAD_BYTES + (name?.length ?? 0) + (part.value?.length ?? 0)
      const { line: first, restore } = this.#open!
      const { length } = restore.parts
      if (length === RESTORE_PARTS_MAX || (length > 0 && this.#bytes + bytes > this.#bytesMax)) {
        const head = { ...restore, id: restore.id ?? this.#id }
        ready.push({ line: first, restore: { ...head, more: true } })
        const offset = (restore.offset ?? 0) + length
        this.#open = { line: first, restore: { ...head, offset, parts: [] } }
        this.#bytes = 0
      }
      this.#open!.restore.parts.push(part)
      this.#bytes += bytes
      if (part.beside !== true) this.#missing--
    }
    if (key.parts === undefined) ready.push(...this.flush())
    return ready
  }

  flush(): FileRestore[] {
    const open = this.#open
    this.#open = undefined
    return open === undefined ? [] : [open]
  }

  #continues({ key, kind, continued }: ImportedKey): boolean {
    const open = this.#open?.restore
    return continued === true && open?.kind === kind && Buffer.compare(open!.key, key) === 0
  }

  #begin(line: number, { key, kind, siblings, continued, size = 0, id }: ImportedKey): void {
    // The start of the key is in another file, or before `--from-line`.
    const existing = continued === true ? 'extend' : this.#existing
    const restore: KeyRestore = {
      op: 'restore',
      key,
      kind: kind ?? 'register',
      existing,
      parts: [],
    }
    const { expiresAt } = siblings[0]!
    if (kind !== undefined && expiresAt !== undefined) restore.expiresAt = expiresAt
    if (id !== undefined) restore.id = id
    this.#open = { line, restore }
    this.#bytes = 0
    this.#missing = continued === true ? 0 : size
  }
}

function partsOf({ kind, siblings, parts }: ImportedKey): readonly RestoredPart[] {
  return parts ?? (kind === 'counter' ? [{ value: siblings[0]!.value }] : siblings.toReversed())
}
