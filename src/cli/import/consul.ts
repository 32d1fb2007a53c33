/**
 * Consul: the output of `consul kv export`, and the answer of its API, `GET /v1/kv/?recurse`. Both have values in base64.
 * In the second, a key without a value has null.
 */
import { badFile } from './file-key.ts'
import type { JsonForm } from './file-key.ts'
import { base64Field, onlyFields, textField } from './json-fields.ts'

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
  read(object, leftOut) {
    const [known, key, value, flags] =
      'Key' in object ? [ANSWERED, 'Key', 'Value', 'Flags'] : [EXPORTED, 'key', 'value', 'flags']
    onlyFields(object, known)
    if (typeof object[flags] !== 'number') throw badFile(`"${flags}" of Consul must be a number`)
    if ((object['Session'] ?? '') !== '' || LOCK_FLAGS.includes(object[flags])) {
      leftOut.add('key', ' of a Consul lock or session, which would never be released here')
      return { key: textField(object, key), siblings: [] }
    }
    if (object[flags] !== 0) leftOut.add('Consul flag')
    const bytes = object[value] === null ? new Uint8Array(0) : base64Field(object, value)
    return { key: textField(object, key), siblings: [{ value: bytes }] }
  },
}
