/**
 * Keys as folders. The daemon lists keys in the order of their bytes, so all keys of a folder follow each other, and the
 * listing jumps over them. A million keys in one folder cost as much as one.
 */
import { isUtf8 } from 'node:buffer'
import { decodeUtf8 } from '../../client/text.ts'
import type { ControlClient, ListOptions } from '../../control/client/client.ts'
import type { ListedKey } from '../../control/format/entry-json.ts'
import { KEY_BYTES_MAX } from '../../api/limits.ts'
import { percentDecode, percentEncode } from '../../control/format/percent.ts'
import { stripDatabasePrefix } from '../../core/data-types/keys/databases.ts'
import { fromBinaryString, toBinaryString } from '../../core/dots/bytes.ts'
import { formatKey } from '../../terminal/bytes.ts'
import { escapeBytes } from '../../text/escapes.ts'
import type { Row, Rows } from '../../api/web-ui.ts'
import { folderEndOffsets } from '../../text/folders.ts'

const ROWS_MAX = 200
/** After a folder, the next row may be a folder, too: then most of a long listing would be skipped. */
const STEP_MIN = 8
const PREVIEW_BYTES = 160
/** A count reads each key, and a page is read again after every change. So its folders share this many keys. */
const COUNTED_KEYS_MAX = 20_000

export async function listRows(
  client: Pick<ControlClient, 'list'>,
  prefix: Uint8Array,
  after: Uint8Array | undefined,
): Promise<Rows> {
  const rows: Row[] = []
  let from = after
  let step = ROWS_MAX
  while (rows.length < ROWS_MAX) {
    const limit = Math.min(step, ROWS_MAX - rows.length)
    const page = await client.list({
      prefix,
      limit,
      values: true,
      ...(from === undefined ? {} : { after: from }),
    })
    let count = 0
    let folder: Uint8Array | undefined
    for await (const listed of page) {
      count += 1
      if (folder !== undefined && startsWith(listed.key, folder)) continue
      folder = subfolderPrefixOf(listed.key, prefix.length)
      rows.push(folder === undefined ? keyRow(listed, prefix) : folderRow(folder, prefix))
      from = folder === undefined ? listed.key : lastKeyInFolder(folder)
    }
    if (count < limit) return { rows }
    step = folder === undefined ? step * 2 : STEP_MIN
  }
  return from === undefined ? { rows } : { rows, next: percentEncode(from) }
}

/** Adds the number of keys to each folder, up to a power of ten. */
export async function addFolderCounts(
  client: Pick<ControlClient, 'count'>,
  page: Rows,
): Promise<Rows> {
  const folders = page.rows.filter((row) => 'folder' in row)
  const most = 10 ** Math.floor(Math.log10(COUNTED_KEYS_MAX / folders.length))
  for (const row of folders) {
    const prefix = percentDecode(row.folder, 'folder')
    const { count } = await client.count({ prefix, limit: most + 1 })
    row.keys = Math.min(count, most)
    if (count > most) row.hasMore = true
  }
  return page
}

/**
 * The keys under a prefix, at any depth, that pass `filter`, and whose names contain `text` in upper or lower case. This reads every name until the
 * page is full or `signal` aborts, but only the values of those that match.
 */
export async function searchRows(
  client: Pick<ControlClient, 'list'>,
  prefix: Uint8Array,
  after: Uint8Array | undefined,
  { text, signal, ...filter }: { text: string; signal: AbortSignal } & ListOptions,
): Promise<Rows> {
  const wanted = text.toLowerCase()
  const found: ListedKey[] = []
  for await (const listed of await client.list({ ...filter, prefix, after })) {
    signal.throwIfAborted()
    if (decodeUtf8(stripDatabase(listed.key)).toLowerCase().includes(wanted)) found.push(listed)
    if (found.length === ROWS_MAX) break
  }
  const rows: Row[] = []
  for (const listed of found) {
    let shown = listed
    for await (const whole of await client.list({ prefix: listed.key, limit: 1, values: true })) {
      // A key that was deleted meanwhile keeps its row, because the web UI counts on full pages.
      if (whole.key.length === listed.key.length) shown = whole
    }
    rows.push(keyRow(shown, prefix))
  }
  return found.length < ROWS_MAX ? { rows } : { rows, next: percentEncode(found.at(-1)!.key) }
}

/** Up to the first end of a folder behind the prefix. A key that ends there is a key. */
function subfolderPrefixOf(key: Uint8Array, parentPrefixLength: number): Uint8Array | undefined {
  const end = folderEndOffsets(key).find((one) => one > parentPrefixLength)
  return end === undefined || end === key.length ? undefined : key.subarray(0, end)
}

/** A key without the prefix of its database. */
function stripDatabase(key: Uint8Array): Uint8Array {
  return fromBinaryString(stripDatabasePrefix(toBinaryString(key)))
}

function startsWith(key: Uint8Array, start: Uint8Array): boolean {
  return Buffer.compare(key.subarray(0, start.length), start) === 0
}

/** The greatest key that a folder can have. */
function lastKeyInFolder(folder: Uint8Array): Uint8Array {
  const last = new Uint8Array(KEY_BYTES_MAX).fill(0xff)
  last.set(folder)
  return last
}

function folderRow(folder: Uint8Array, { length }: Uint8Array): Row {
  return { folder: percentEncode(folder), name: formatKey(folder.subarray(length), 'text') }
}

function keyRow(listed: ListedKey, { length }: Uint8Array): Row {
  const { key, kind = 'register', size, siblingCount, time, expiresAt } = listed
  const value = Buffer.from(listed.value ?? [])
  return {
    key: percentEncode(key),
    name: formatKey(key.length === length ? stripDatabase(key) : key.subarray(length), 'text'),
    kind,
    ...(size === undefined ? {} : { size }),
    siblings: siblingCount,
    preview: previewOf(value),
    bytes: value.length,
    time: time.ms,
    ...(expiresAt === undefined ? {} : { expiresAt }),
  }
}

function previewOf(value: Buffer): string {
  const start = truncateAtUtf8Boundary(value, PREVIEW_BYTES)
  return escapeBytes(isUtf8(start) ? Buffer.from(start.toString().replaceAll(/\s+/g, ' ')) : start)
}

/** The beginning of a text, without a part of a character at its end. */
function truncateAtUtf8Boundary(text: Buffer, bytes: number): Buffer {
  let end = bytes
  // At most three bytes follow the first one of a character.
  while (end > bytes - 3 && ((text[end] ?? 0) & 0xc0) === 0x80) end -= 1
  return text.subarray(0, end)
}
