/** `import --ttl`: the expiry of the keys that have none in their source. */
import type { Operation } from '../api/daemon.ts'
import type { ImportedKey } from '../control/format/import-json.ts'

export function withDefaultExpiry(imported: ImportedKey, expiresAt: number): ImportedKey {
  const { key, operations, continued } = imported
  const siblings = imported.siblings.map((one) => ({
    ...one,
    expiresAt: one.expiresAt ?? expiresAt,
  }))
  if (operations === undefined) return { ...imported, siblings }
  if (imported.siblings[0]?.expiresAt !== undefined) return imported
  const [first, ...rest] = operations
  // A counter is a put and an increment, which keeps the expiry.
  if (first?.op === 'put') {
    return { ...imported, siblings, operations: [{ ...first, expiresAt }, ...rest] }
  }
  // A collection is a delete and its parts. It gets the expiry as soon as it exists, and again after the last part: if it
  // expired in between, the later parts would make a new key without a TTL.
  const expire: Operation = { op: 'expire', key, expiresAt }
  const all = continued === true ? operations : operations.toSpliced(2, 0, expire)
  return { ...imported, siblings, operations: all.at(-1) === expire ? all : [...all, expire] }
}
