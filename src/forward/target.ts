/** What `hearsay forward` delivers, and the contract of its targets. docs/guides/forward.md has the rules. */
import { isUtf8 } from 'node:buffer'

import { formatBytesField } from '../control/format/json.ts'

/** One sibling of a key. */
export interface Value {
  /** The map and the dot. It is the same on every daemon, so a target drops duplicates by it. */
  id: string
  map: string
  key: Uint8Array
  value: Uint8Array
  timeMs: number
  writer: string
  /** Shared by the siblings of one event. The token deletes them all, so all must be delivered. */
  version: { token: string; undelivered: number }
}

export interface Target {
  /** For messages. It has no credentials. */
  readonly name: string
  /** Whether an empty batch is sent at the start, so that a wrong setting shows before any value. */
  readonly probesAtStart?: boolean
  /** Resolves when all values are stored. An empty batch is a probe. Throws TargetError. */
  send(values: readonly Value[]): Promise<void>
  close?(): void
}

/**
 * What a failure suggests. `sender.ts` probes whether the target works, and `rejection-quarantine.ts` whether a value is bad.
 *
 * - `outage`: no batch would succeed now.
 * - `throttled`: it may succeed later, or in a smaller batch. No value is the cause.
 * - `overload`: a timeout or a lack of resources. A smaller batch may succeed, and a single value is rarely the cause.
 * - `rejected`: the target blames the data.
 * - `unknown`: a value or an outage.
 * - `fatal`: a retry cannot help.
 */
export type FailureKind = 'outage' | 'throttled' | 'overload' | 'rejected' | 'unknown' | 'fatal'

export class TargetError extends Error {
  override readonly name = 'TargetError'
  readonly kind: FailureKind
  /** The message without the target's own words, which may differ for each request. */
  readonly summary: string
  /** How long the target has asked to be left alone. */
  readonly retryAfterMs: number | undefined

  constructor(
    kind: FailureKind,
    summary: string,
    { quote, retryAfterMs }: { quote?: string; retryAfterMs?: number | undefined } = {},
  ) {
    super(quote ? `${summary}: ${quote}` : summary)
    this.kind = kind
    this.summary = summary
    this.retryAfterMs = retryAfterMs
  }
}

export function sizeInBytes({ key, value }: Value): number {
  return key.length + value.length
}

export function toNdjson(values: readonly Value[]): string {
  return values.map(toNdjsonLine).join('')
}

function toNdjsonLine({ id, map, key, value, timeMs, writer }: Value): string {
  const names = `"id":${JSON.stringify(id)},"map":${JSON.stringify(map)}`
  const stamp = `"time":"${new Date(timeMs).toISOString()}","writer":${JSON.stringify(writer)}`
  return `{${names},${formatFields('key', key)},${formatFields('value', value)},${stamp}}\n`
}

/**
 * Text is UTF-8 without a NUL, as in a table: `jsonb` would refuse a line with one. Text with control characters has both
 * fields, so that a consumer may read either.
 */
function formatFields(name: 'key' | 'value', bytes: Uint8Array): string {
  const field = formatBytesField(name, bytes)
  if (field.startsWith(`"${name}":`) || !isUtf8(bytes) || bytes.includes(0)) return field
  return `"${name}":${JSON.stringify(Buffer.from(bytes).toString())},${field}`
}
