/** JSON that hearsay writes: lines of `export`, and of `list`, `get` and `watch` with --json. Also plain {"key":K,"value":V}. */
import { parseImportedKey, isImportable } from '../control/format/import-json.ts'
import type { JsonForm } from './file-key.ts'

export const hearsay: JsonForm = {
  name: 'JSON of hearsay',
  matches: isImportable,
  read(object, skipReport) {
    const { missing, ...imported } = parseImportedKey(object)
    const { key, siblings, kind, parts } = imported
    if (missing > 0)
      skipReport.addLive('concurrent value', ', which "list" does not write', missing)
    if (kind !== undefined) {
      const beside = siblings.length - 1
      if (beside > 0) skipReport.addLive('value', ' beside a counter or a collection', beside)
      if (parts?.length !== 0) return { ...imported, siblings: siblings.slice(0, 1) }
      skipReport.addLive('collection', ', because only "export" writes what is in it')
      return { key, siblings: [] }
    }
    const known = siblings.filter((sibling) => sibling.unknownKind !== true)
    const unknown = siblings.length - known.length
    if (unknown > 0)
      skipReport.addLive('value', ' of a type that this version does not know', unknown)
    return { key, siblings: known }
  },
}
