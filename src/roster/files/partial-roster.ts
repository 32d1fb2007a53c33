/**
 * The records that an unfinished join has received, so that the next attempt asks only for the rest.
 *
 * The file has one line for each batch of records. It is a cache: each record is verified again when
 * it is loaded, and no fault of the file fails a join.
 */
import { readFile, rm } from 'node:fs/promises'
import path from 'node:path'
import * as z from 'zod'
import { appendDurably, writeFileAtomic } from '../../store/durable-files.ts'
import { Roster } from '../records/roster.ts'
import { keyFromText, parseJson, Signed } from '../records/signed.ts'

const FILE = 'joining.jsonl'
const FILE_MODE = 0o600
/** The least batch that is worth an fsync. The join of a small fleet stays below it, and writes no file. */
const SAVED_BYTES_MIN = 16 * 1024

const Batch = z.array(Signed)

export class PartialRoster {
  readonly #file: string
  #current: { admin: string; roster: Promise<Roster> } | undefined
  #saved: { roster: Roster; records: number; bytes: number } | undefined

  constructor(directory: string) {
    this.#file = path.join(directory, FILE)
  }

  /** The roster of this admin key, as far as it has arrived. The records of any other key are dropped. */
  open(admin: string): Promise<Roster> {
    if (this.#current?.admin !== admin) this.#current = { admin, roster: this.#load(admin) }
    return this.#current.roster
  }

  async #load(admin: string): Promise<Roster> {
    const roster = new Roster(keyFromText(admin))
    const text = await readFile(this.#file, 'utf8').catch(() => '')
    try {
      for (const line of text.split('\n').filter(Boolean))
        for (const signed of parseJson(Batch, line, 'records')) await roster.mergeRecord(signed)
    } catch {
      // The file is rewritten, because the next batch must not follow a torn line or the records of another key.
      await writeFileAtomic(this.#file, encodeBatch(roster, 0), FILE_MODE).catch(() => undefined)
    }
    this.#saved = { roster, records: roster.size, bytes: roster.bytes }
    return roster
  }

  /** Appends the records that `roster` has got since the last call. */
  async save(roster: Roster): Promise<void> {
    const saved = this.#saved
    if (saved?.roster !== roster || roster.bytes - saved.bytes < SAVED_BYTES_MIN) return
    const batch = encodeBatch(roster, saved.records)
    this.#saved = { roster, records: roster.size, bytes: roster.bytes }
    await appendDurably(this.#file, batch, FILE_MODE).catch(() => undefined)
  }

  async delete(): Promise<void> {
    await rm(this.#file, { force: true }).catch(() => undefined)
  }
}

function encodeBatch(roster: Roster, first: number): string {
  const records = roster.recordsMissingFrom([]).slice(first)
  return `${JSON.stringify(records.map(({ signed }) => signed))}\n`
}
