/** The sizes that every daemon refuses. Found before the first write, they leave no file and no collection half imported. */
import type { ImportedKey } from '../control/format/import-json.ts'
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from '../api/limits.ts'
import { encodeSubkey } from '../core/data-types/keys/subkeys.ts'
import { COLLECTIONS, isCollection } from '../api/data-types.ts'
import type { CollectionType } from '../api/data-types.ts'
import { lengthWithoutDbPrefix } from '../core/items/key-length.ts'
import { latin1Of } from '../util/latin1.ts'
import { BadLine } from './file-key.ts'
import type { FileKey } from './file-key.ts'

/** The length of the internal name of a list's element. */
const ELEMENT_NAME_BYTES = 32

/** What a part takes of `KEY_BYTES_MAX` besides its field or member. */
export function elementKeyOverheadBytes(key: string, { tag, name }: CollectionType): number {
  return (
    lengthWithoutDbPrefix(encodeSubkey(key, tag)) + (name === undefined ? ELEMENT_NAME_BYTES : 0)
  )
}

/** Throws a `BadLine` if a key or one of its values exceeds a size limit. */
export function checkSizes({ line, key }: FileKey): void {
  const reason = describeExceededLimit(key)
  if (reason !== undefined) throw new BadLine(line, reason)
}

function describeExceededLimit({
  key,
  siblings,
  kind,
  parts = [],
}: ImportedKey): string | undefined {
  const over = (what: string, bytes: number, max: number) =>
    bytes > max ? `${what} ${bytes} bytes, at most ${max} are possible` : undefined
  let value = siblings.reduce((max, one) => Math.max(max, one.value.length), 0)
  let subkey = 0
  for (const part of parts) {
    if (!isCollection(kind)) break
    const type = COLLECTIONS[kind]
    const name = type.name === undefined ? 0 : part[type.name]!.length
    subkey = Math.max(subkey, elementKeyOverheadBytes(latin1Of(key), type) + name)
    value = Math.max(value, part.value?.length ?? 0)
  }
  return (
    over('the key has', lengthWithoutDbPrefix(latin1Of(key)), KEY_BYTES_MAX) ??
    over('the key and the field or member together have', subkey, KEY_BYTES_MAX) ??
    over('the value has', value, VALUE_BYTES_MAX)
  )
}
