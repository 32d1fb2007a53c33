/**
 * etcd: the output of `etcdctl get --prefix "" --write-out=json`, {"header":…,"kvs":[…],"count":N}, or its `kvs` one by
 * one. Keys and values are base64; empty values are absent. In an answer of the HTTP gateway, numbers are strings.
 */
import type { JsonObject } from '../control/format/json.ts'
import { BadLine, badFileError } from './file-key.ts'
import type { FileKey, FileKeys, JsonForm, SkipReport } from './file-key.ts'
import { base64Field, requireKnownFields } from './json-fields.ts'

const FIELDS = ['key', 'create_revision', 'mod_revision', 'version', 'value', 'lease']
const HEADER_FIELDS = ['cluster_id', 'member_id', 'revision', 'raft_term']

export const etcd: JsonForm = {
  name: "etcd's JSON",
  matches: (object) => 'key' in object && 'mod_revision' in object,
  read(object) {
    requireKnownFields(object, FIELDS)
    const key = base64Field(object, 'key')
    if (Number(object['lease'] ?? 0) !== 0) {
      const name = JSON.stringify(Buffer.from(key).toString('utf8'))
      throw badFileError(
        `the key ${name} has a lease, and the file does not say when it ends: after an import the key would never expire. ` +
          "Remove keys with a lease: jq 'del(.kvs[] | select(.lease))'",
      )
    }
    const value = object['value'] === undefined ? new Uint8Array(0) : base64Field(object, 'value')
    return { key, siblings: [{ value }] }
  },
}

/** Whether the object is a whole response of etcd, and not a single key. */
export function isEtcdResponse(object: JsonObject): boolean {
  const { header } = object
  if (typeof header !== 'object' || header === null) return false
  if ('kvs' in object) return true
  // Settings may have a section called "header", too.
  return (
    Object.keys(header).every((name) => HEADER_FIELDS.includes(name)) &&
    Object.keys(object).every((name) => ['header', 'count', 'more'].includes(name))
  )
}

/**
 * An export that was made with --keys-only looks like one of empty values, and would overwrite every value. So keys are held
 * back until one has a value.
 */
export async function* throwIfAllValuesEmpty(keys: FileKeys['keys']): AsyncGenerator<FileKey> {
  let held: FileKey[] | undefined = []
  try {
    for await (const one of keys) {
      if (held === undefined) yield one
      else if (one.key.siblings[0]!.value.length === 0) held.push(one)
      else {
        yield* [...held, one]
        held = undefined
      }
    }
  } catch (error) {
    // The import cannot continue at that line: the keys before it are not written.
    if (!(error instanceof BadLine) || (held?.length ?? 0) === 0) throw error
    throw badFileError(`line ${error.line}: ${error.message}`)
  }
  if (held === undefined || held.length === 0) return
  throw badFileError(
    'no key of this etcd export has a value: export again without --keys-only, or add --empty-values if all values are empty',
  )
}

export function parseEtcdResponse(object: JsonObject, skipReport: SkipReport): unknown[] {
  const { kvs = [], count } = object
  if (!Array.isArray(kvs)) throw badFileError('"kvs" of etcd must be a list')
  const missing = Number(count ?? 0) - kvs.length
  if (missing > 0)
    skipReport.addLive('key', ' that etcd counted, but that the file does not have', missing)
  return kvs
}
