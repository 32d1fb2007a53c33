/** What `hearsay forward` delivers, and the contract of its targets. docs/guides/forward.md has the rules. */
import { formatBytesField } from '../../control/format/json.ts'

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
 * - `outage`: no batch would succeed now.
 * - `rejected`: the target works, and refuses something in this batch.
 * - `unknown`: a probe tells which.
 * - `fatal`: a retry cannot help.
 */
export type FailureKind = 'outage' | 'rejected' | 'unknown' | 'fatal'

export class TargetError extends Error {
  override readonly name = 'TargetError'
  readonly kind: FailureKind

  constructor(kind: FailureKind, message: string) {
    super(message)
    this.kind = kind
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
  return `{${names},${formatBytesField('key', key)},${formatBytesField('value', value)},${stamp}}\n`
}
