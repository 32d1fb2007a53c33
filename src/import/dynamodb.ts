/**
 * The items of a DynamoDB table. A full export has {"Item": …} on each line, and the output of `scan` or `query` is
 * {"Items": […]}, one or several. An item may also stand by itself, as `jq -c '.Items[]'` writes it.
 */
import { EXPIRY_MS_MAX } from '../api/limits.ts'
import type { ImportedKey } from '../control/format/import-json.ts'
import { HearsayError } from '../errors.ts'
import { itemToFields, itemToJson, parseItem } from './dynamodb-values.ts'
import type { Item } from './dynamodb-values.ts'
import { addLineNumberToErrors, badFileError } from './file-key.ts'
import type { FileKey, FileKeys, ReadOptions, SkipReport } from './file-key.ts'
import { isObject } from './json-fields.ts'
import { keyFromObject, REMEMBERED_KEYS_MAX } from './json-objects.ts'
import { splitJsonValues } from './json-values.ts'
import { formatColumnNames, keyColumns, rowToHashKey } from './rows.ts'
import { parseJson } from '../control/format/json-fault.ts'

export const DYNAMODB = 'DynamoDB items'

export const DYNAMODB_HINT =
  'this looks like items of DynamoDB: --format dynamodb --key ATTRIBUTE reads them without their type wrappers'

export const DYNAMODB_DATA_FILES =
  'the items are in the files of the folder "data": cat data/*.json.gz | hearsay import - --format dynamodb --key ATTRIBUTE'

const FIRST_ATTRIBUTE =
  /^\s*\{\s*(?:"\w*Count"\s*:\s*\d+\s*,\s*)*"(?:Item"\s*:|Items"\s*:\s*\[)\s*\{\s*"[^"]+"\s*:\s*\{\s*"(?:[SNB]S?|M|L|BOOL|NULL)"\s*:/

/** DynamoDB does not delete an item whose TTL is further in the past, so programs write 0 for "never". */
const TTL_AGE_MS_MAX = 5 * 365 * 24 * 3_600_000

export function looksLikeDynamoDb(head: string): boolean {
  return FIRST_ATTRIBUTE.test(head)
}

/** Reads the items of one file, in their order. Throws BAD_REQUEST or BAD_IMPORT_LINE. */
export class DynamoDbReader {
  readonly #skipReport: SkipReport
  readonly #options: ReadOptions
  readonly #keys = new Set<string>()
  /** The lengths of the integer parts of a numeric sort key. With two, the order of the keys is not that of the numbers. */
  readonly #sortKeyLengths = new Set<number>()
  #hasWarnedOfOrder = false

  constructor(skipReport: SkipReport, options: ReadOptions) {
    this.#skipReport = skipReport
    this.#options = options
  }

  /** Two items share a line where `cat` has joined files, and the first did not end with a line break. */
  readLine(text: string): ImportedKey[] {
    return text.split(/(?<=\})(?=\{"Item":)/).map((one) => this.#readItem(parseJson(one)))
  }

  readDocument(text: string): FileKeys {
    const keys: FileKey[] = []
    let last: unknown
    for (const { line, column, text: one } of splitJsonValues(text)) {
      addLineNumberToErrors(line, () => {
        const value = parseJson(one, { line, column })
        last = value
        if (!isObject(value) || !Array.isArray(value['Items'])) {
          keys.push({ line, key: this.#readItem(value) })
          return
        }
        for (const [at, item] of value['Items'].entries())
          keys.push({ line, key: this.#readItemOfPage(item, at) })
      })
    }
    if (isTruncated(last))
      this.#skipReport.addLive(
        'part',
        ' of the table, because the scan stopped before it. Scan without --max-items, --limit and --no-paginate',
      )
    return { form: DYNAMODB, keys }
  }

  #readItemOfPage(item: unknown, at: number): ImportedKey {
    try {
      return this.#readItem(item)
    } catch (error) {
      if (!(error instanceof HearsayError)) throw error
      throw badFileError(`item ${at + 1}: ${error.message}`)
    }
  }

  #readItem(value: unknown): ImportedKey {
    const item = parseItem(attributesOf(value))
    const key = this.#keyOf(item)
    const { asJson = false, asRecord = false } = this.#options
    const fields = asJson || asRecord ? undefined : itemToFields(item, this.#skipReport)
    const imported =
      fields === undefined
        ? keyFromObject(key, itemToJson(item), asRecord)
        : rowToHashKey([key], () => fields)
    const expiresAt = this.#expiryOf(item)
    if (expiresAt !== undefined) imported.siblings[0]!.expiresAt = expiresAt
    return imported
  }

  /** A binary part stays base64: as bytes, a random id could begin like a reserved key. */
  #keyOf(item: Item): string {
    const { key: option = '' } = this.#options
    const [names, values] = [[...item.keys()], [...item.values()]]
    const positions = keyColumns(names, option)
    if (positions === undefined) {
      throw badFileError(
        `this item has no attribute ${JSON.stringify(option)}; its attributes are ${formatColumnNames(names) || 'none'}`,
      )
    }
    const parts = positions.map((at) => {
      const value = values[at]!
      if (value.type === 'S' || value.type === 'N' || value.type === 'B') return value.text
      throw badFileError(
        `the key ${JSON.stringify(names[at])} is no string, number or binary value`,
      )
    })
    if (parts.every((part) => part.trim() === '')) throw badFileError('the key is empty')
    const sortAt = positions[1]
    if (sortAt !== undefined && values[sortAt]!.type === 'N')
      this.#checkOrder(names[sortAt]!, parts[1]!)
    const key = parts.join('/')
    if (this.#keys.has(key)) {
      throw badFileError(
        `an earlier item has the key ${JSON.stringify(key)}, too; if the table has a sort key, name both: --key A,B`,
      )
    }
    if (this.#keys.size < REMEMBERED_KEYS_MAX) this.#keys.add(key)
    return key
  }

  #checkOrder(name: string, number: string): void {
    this.#sortKeyLengths.add(number.split('.')[0]!.length)
    if (this.#hasWarnedOfOrder || (this.#sortKeyLengths.size === 1 && !/[-e]/i.test(number))) return
    this.#hasWarnedOfOrder = true
    this.#options.onWarning?.(
      `the sort key ${JSON.stringify(name)} is a number, but keys sort as text, so 10 comes before 9. If you list them in order, first pad the numbers with zeros to one length`,
    )
  }

  /** As in DynamoDB, only a number counts, which is seconds since 1970. */
  #expiryOf(item: Item): number | undefined {
    const { ttlAttribute } = this.#options
    const value = ttlAttribute === undefined ? undefined : item.get(ttlAttribute)
    const at = value?.type === 'N' ? Math.round(Number(value.text) * 1000) : undefined
    if (at !== undefined && at > Date.now() - TTL_AGE_MS_MAX && at <= EXPIRY_MS_MAX) return at
    if (ttlAttribute !== undefined)
      this.#skipReport.add('TTL', `, because ${ttlAttribute} is absent or has no time in seconds`)
    return undefined
  }
}

/** Also explains the other files that an export can have. */
function attributesOf(value: unknown) {
  if (!isObject(value)) throw badFileError('an item is a JSON object, and this is none')
  const { Item: item, Keys: keys, Metadata: metadata, dataFileS3Key, exportArn } = value
  if (typeof (dataFileS3Key ?? exportArn) === 'string')
    throw badFileError(`it is a manifest; ${DYNAMODB_DATA_FILES}`)
  if (isObject(keys) && isObject(metadata) && 'WriteTimestampMicros' in metadata)
    throw badFileError('it is an incremental export, which has only changes: make a full export')
  // An attribute may be called Item, too. As the only one it is the key, whose wrapper holds text.
  const isWrapped = isObject(item) && typeof (item['S'] ?? item['N'] ?? item['B']) !== 'string'
  return isWrapped && Object.keys(value).length === 1 ? item : value
}

function isTruncated(page: unknown): boolean {
  if (!isObject(page) || !Array.isArray(page['Items'])) return false
  return Boolean(page['LastEvaluatedKey'] ?? page['NextToken'])
}
