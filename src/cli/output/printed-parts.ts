/** Prints collections, one element on each line. */
import type { EntryView, RangeOptions, SiblingView } from '../../api/daemon.ts'
import type { ControlClient } from '../../control/client/client.ts'
import { parseObject } from '../../control/format/json.ts'
import type { JsonObject } from '../../control/format/json.ts'
import { parseFieldSiblings, parsePartJson } from '../../control/format/parts.ts'
import { COLLECTION_TYPES, COLLECTIONS, columnsOf, formatScore } from '../../api/data-types.ts'
import type { Collection, CollectionType } from '../../api/data-types.ts'
import { withClient } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { formatKey, encodingOf } from '../options/bytes.ts'
import type { Encoding, EncodingOptions } from '../options/bytes.ts'
import { LineWriter, warnIfIncomplete } from './output.ts'
import { formatValueOrSummary } from './printed-value.ts'

/** Reads a collection, and prints its elements. Throws NOT_FOUND if the key is absent. */
export async function printParts(
  key: Uint8Array,
  kind: Collection,
  options: GlobalOptions & EncodingOptions,
  range: RangeOptions = {},
): Promise<void> {
  const form = encodingOf(options)
  const type = COLLECTIONS[kind]
  await withClient(options, async (client) => {
    const lines = new LineWriter()
    const parts = await client.kinds.lines(key, type, range)
    warnIfIncomplete(parts.completeness)
    for await (const one of parts) {
      await lines.write(options.json === true ? JSON.stringify(one) : formatPart(type, one, form))
    }
    await lines.flush()
  })
}

function formatPart(type: CollectionType, object: JsonObject, form: Encoding): string {
  const part = parsePartJson(type, object)
  const { kind = 'register' } = object as Partial<SiblingView>
  const texts = columnsOf(type).map((column) => {
    if (column === 'score') return formatScore(part.score!)
    return column === 'value'
      ? formatValueOrSummary({ kind, value: part.value! }, form)
      : formatKey(part[column]!, form)
  })
  return texts.join('\t')
}

/** `text`: the daemon's answer for a whole collection. */
export async function printCollectionResponse(
  text: Uint8Array,
  kind: Collection,
  form: Encoding,
): Promise<void> {
  const lines = new LineWriter()
  for (const line of Buffer.from(text).toString('utf8').trimEnd().split('\n')) {
    await lines.write(formatPart(COLLECTIONS[kind], parseObject(line), form))
  }
  await lines.flush()
}

/** Every element with all its concurrent values, even if a value of another type hides them. */
export async function printAllParts(
  client: ControlClient,
  { key, siblings }: EntryView,
  form: Encoding,
): Promise<void> {
  const lines = new LineWriter()
  for (const type of COLLECTION_TYPES) {
    if (!siblings.some(({ kind }) => kind === type.kind)) continue
    await lines.write(type.parts)
    for await (const one of await client.kinds.lines(key, type, { all: true })) {
      const texts = type.hasSiblings
        ? formatFieldSiblings(one, form)
        : [formatPart(type, one, form)]
      for (const text of texts) await lines.write(`  ${text}`)
    }
    await lines.write('')
  }
  await lines.flush()
}

function formatFieldSiblings(object: JsonObject, form: Encoding): string[] {
  const { name, siblings } = parseFieldSiblings(object)
  return siblings.map((one) => `${formatKey(name, form)}\t${formatValueOrSummary(one, form)}`)
}
