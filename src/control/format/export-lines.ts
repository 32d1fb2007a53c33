/**
 * The lines of an export: a key with all its values. A line of a collection has at most one chunk of its parts.
 * The rest is in the next lines, which say `continued`:
 *
 *     {"key":K,"siblings":[{"kind":"hash",…}],"fields":[{"field":F,"value":V}, …]}
 *     {"key":K,"siblings":[{"kind":"set",…}],"members":[{"member":M}, …],"continued":true}
 *
 * Each concurrent value of a field is an entry of its own, and all but the first say `beside`. The one that is shown comes last.
 *
 * The sibling has no value, so that a reader of strings does not take the key for an empty one.
 */
import { COLLECTIONS, isCollection } from '../../api/data-types.ts'
import type { EntryView, Kinds, SiblingView } from '../../api/daemon.ts'
import { formatMetadataFields, formatEntryJsonChunks } from './entry-json.ts'
import { formatBytesField } from './json.ts'
import { CHUNK_BYTES } from './limits.ts'
import {
  paginateElements,
  formatElementJsonChunks,
  toOneWritePerSibling,
} from './collection-json.ts'

/**
 * The siblings that can be restored: the winner, and the strings beside it. Hidden values of other types would come back as
 * strings.
 */
export function restorableSiblings<T extends Pick<SiblingView, 'kind'>>(
  siblings: readonly T[],
): T[] {
  return siblings.filter(({ kind }, at) => at === 0 || kind === 'register' || kind === 'unknown')
}

/** Whether the lines of a key lack some of its values, because concurrent writes gave it several types. */
export function hasUnexportedValues({ siblings }: EntryView): boolean {
  if (siblings.length === 1) return false
  return isCollection(siblings[0]?.kind) || restorableSiblings(siblings).length < siblings.length
}

/** The lines of one key. They have no token, because what this daemon has seen means nothing to the reader of an export. */
export function* formatExportLines(
  map: { kinds: Pick<Kinds, 'parts'> },
  entry: EntryView,
): Generator<string> {
  const [shown] = entry.siblings
  if (!isCollection(shown?.kind)) {
    return yield* formatEntryJsonChunks({
      key: entry.key,
      siblings: restorableSiblings(entry.siblings),
    })
  }
  const type = COLLECTIONS[shown.kind]
  const key = `${formatBytesField('key', entry.key)},"siblings":[{${formatMetadataFields(shown)}}]`
  const opening = `{${key},"${type.parts}":[`
  let closing = ']}'
  let before = opening
  let lineLength = 0
  let text = ''
  for (const page of paginateElements(map.kinds, entry.key, type)) {
    for (const part of page) {
      for (const one of toOneWritePerSibling(type, part)) {
        text += before
        if (before === ',') lineLength += 1
        before = ','
        for (const piece of formatElementJsonChunks(type, one)) {
          text += piece
          lineLength += piece.length
          if (text.length < CHUNK_BYTES) continue
          yield text
          text = ''
        }
      }
      if (lineLength < CHUNK_BYTES) continue
      yield text + closing
      closing = '],"continued":true}'
      before = `\n${opening}`
      lineLength = 0
      text = ''
    }
  }
  if (lineLength > 0) yield text + closing
  return undefined
}

/** A collection of more parts is streamed by itself, because each part may have a value of the largest size. */
const SHORT_SIZE_MAX = 8

export function isLargeCollection({ siblings }: EntryView): boolean {
  return (siblings[0]?.size ?? 0) > SHORT_SIZE_MAX
}
