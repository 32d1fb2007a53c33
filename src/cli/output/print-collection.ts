/** Prints collections, one element on each line. */
import type { EntryView, RangeOptions, SiblingView } from '../../api/daemon.ts'
import type { ControlClient } from '../../control/client/client.ts'
import { parseObject } from '../../control/format/json.ts'
import type { JsonObject } from '../../control/format/json.ts'
import { parseFieldSiblings, parseElementJson } from '../../control/format/collection-json.ts'
import { COLLECTION_TYPES, COLLECTIONS, columnsOf, formatScore } from '../../api/data-types.ts'
import type { Collection, CollectionType } from '../../api/data-types.ts'
import { withSyncedClient } from '../first-sync.ts'
import type { GlobalOptions } from '../command.ts'
import { formatKey, encodingOf } from '../../terminal/bytes.ts'
import type { Encoding, EncodingOptions } from '../../terminal/bytes.ts'
import { LineWriter, warnIfNotFullySynced } from '../../terminal/output.ts'
import { formatValueOrSummary } from './printed-value.ts'

/** Reads a collection, and prints its elements. Throws NOT_FOUND if the key is absent. */
export async function printCollection(
  key: Uint8Array,
  kind: Collection,
  options: GlobalOptions & EncodingOptions,
  range: RangeOptions = {},
): Promise<void> {
  const form = encodingOf(options)
  const type = COLLECTIONS[kind]
  await withSyncedClient(options, async (client) => {
    const lines = new LineWriter()
    const elements = await client.kinds.lines(key, type, range)
    warnIfNotFullySynced(elements.completeness)
    for await (const one of elements) {
      await lines.write(
        options.json === true ? JSON.stringify(one) : formatElement(type, one, form),
      )
    }
    await lines.flush()
  })
}

function formatElement(type: CollectionType, object: JsonObject, form: Encoding): string {
  const element = parseElementJson(type, object)
  const { kind = 'register' } = object as Partial<SiblingView>
  const texts = columnsOf(type).map((column) => {
    if (column === 'score') return formatScore(element.score!)
    return column === 'value'
      ? formatValueOrSummary({ kind, value: element.value! }, form)
      : formatKey(element[column]!, form)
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
    await lines.write(formatElement(COLLECTIONS[kind], parseObject(line), form))
  }
  await lines.flush()
}

/** Every element with all its concurrent values, even if a value of another type hides them. */
export async function printElementsWithSiblings(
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
        : [formatElement(type, one, form)]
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
