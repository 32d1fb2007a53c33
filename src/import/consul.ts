/**
 * Consul: the output of `consul kv export`, and the answer of its API, `GET /v1/kv/?recurse`. Both have values in base64.
 * In the second, a key without a value has null.
 */
import { isUtf8 } from 'node:buffer'

import type { JsonObject } from '../control/format/json.ts'
import { badFileError } from './file-key.ts'
import type { JsonForm } from './file-key.ts'
import { base64Field, requireKnownFields, textField } from './json-fields.ts'

const EXPORTED = ['key', 'flags', 'value', 'namespace', 'partition']
const ANSWERED = [
  'LockIndex',
  'Key',
  'Flags',
  'Value',
  'CreateIndex',
  'ModifyIndex',
  'Session',
  'Namespace',
  'Partition',
]

/** The flags with which `consul lock` and the client libraries mark locks and semaphores. An export has no sessions. */
const LOCK_FLAGS = [0x2ddccbc058a50c18n, 0xe0f69a2baa414de0n].map(Number)

export const consul: JsonForm = {
  name: 'an export of Consul',
  matches: (object) =>
    ('key' in object && 'flags' in object) || ('Key' in object && 'Flags' in object),
  read(object, skipReport) {
    const [known, key, value, flags] =
      'Key' in object ? [ANSWERED, 'Key', 'Value', 'Flags'] : [EXPORTED, 'key', 'value', 'flags']
    requireKnownFields(object, known)
    const bits = object[flags]
    if (bits === undefined)
      throw badFileError(`"${flags}" is missing; if all values are base64, add --format consul`)
    if (typeof bits !== 'number') throw badFileError(`"${flags}" of Consul must be a number`)
    if ((object['Session'] ?? '') !== '' || LOCK_FLAGS.includes(bits)) {
      skipReport.addLive('key', ' of a Consul lock or session, which would never be released here')
      return { key: textField(object, key), siblings: [] }
    }
    if (bits !== 0) skipReport.addLive('Consul flag')
    const bytes = object[value] === null ? new Uint8Array(0) : base64Field(object, value)
    return { key: textField(object, key), siblings: [{ value: bytes }] }
  },
}

/** The form of Consul with defaults for missing flags and values, as `consul kv import` allows. */
export const namedConsul: JsonForm = {
  ...consul,
  read(object, skipReport) {
    const defaults = 'Key' in object ? { Flags: 0, Value: null } : { flags: 0, value: null }
    return consul.read({ ...defaults, ...object }, skipReport)
  },
}

/** Without flags, a list for Consul has the same fields as one of plain keys and values. Only its values can tell. */
export function mayBeConsul(list: readonly JsonObject[]): boolean {
  let hasEvidence = false
  for (const { key, value, ...others } of list) {
    if (key === undefined || typeof value !== 'string' || Object.keys(others).length > 0)
      return false
    const bytes = Buffer.from(value, 'base64')
    if (bytes.toString('base64') !== value) return false
    // Any word of four letters is base64, but few are that of a text.
    hasEvidence ||= value.endsWith('=') || (value !== '' && isUtf8(bytes))
  }
  return hasEvidence
}
