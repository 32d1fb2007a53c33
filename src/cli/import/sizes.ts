/** The sizes that every daemon refuses. Found before the first write, they leave no file and no hash half imported. */
import type { ImportedKey } from '../../control/format/import-json.ts'
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from '../../control/format/limits.ts'
import { cellName } from '../../core/data-types/cells/cells.ts'
import { countedLength } from '../../core/map/key-length.ts'
import { latin1Of } from '../../latin1.ts'
import { BadLine } from './file-key.ts'
import type { FileKey } from './file-key.ts'

/** Throws a `BadLine`. */
export function checkSizes({ line, key }: FileKey): void {
  const reason = excessOf(key)
  if (reason !== undefined) throw new BadLine(line, reason)
}

function excessOf({ key, siblings, operations }: ImportedKey): string | undefined {
  const over = (what: string, bytes: number, max: number) =>
    bytes > max ? `${what} ${bytes} bytes, at most ${max} are possible` : undefined
  let value = siblings.reduce((max, one) => Math.max(max, one.value.length), 0)
  let field: number | undefined
  for (const one of operations ?? []) {
    if (one.op === 'sadd') field = Math.max(field ?? 0, one.member.length)
    if (one.op !== 'hset') continue
    field = Math.max(field ?? 0, one.field.length)
    value = Math.max(value, one.value.length)
  }
  const cell = field === undefined ? 0 : countedLength(cellName(latin1Of(key), 'f')) + field
  return (
    over('the key has', countedLength(latin1Of(key)), KEY_BYTES_MAX) ??
    over('the key and the field or member together have', cell, KEY_BYTES_MAX) ??
    over('the value has', value, VALUE_BYTES_MAX)
  )
}
