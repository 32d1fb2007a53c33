/** A JSON document in any layout: a list, a series of objects, an answer of etcd, or one object of settings. */
import { parseUtf8Bytes } from '../control/format/json.ts'
import type { ImportedKey } from '../control/format/import-json.ts'
import type { JsonObject } from '../control/format/json.ts'
import { HearsayError } from '../errors.ts'
import { findClosestName } from '../util/nearest.ts'
import { consul, mayBeConsul } from './consul.ts'
import { etcd, isEtcdResponse, parseEtcdResponse } from './etcd.ts'
import { badFileError, addLineNumberToErrors, keyFromTextPair } from './file-key.ts'
import type { FileKey, JsonForm, SkipReport } from './file-key.ts'
import { hearsay } from './hearsay.ts'
import { isObject } from './json-fields.ts'
import { JSON_SETTINGS, readJsonSettings } from './json-settings.ts'
import { splitJsonValues } from './json-values.ts'
import { namedValues } from './named-values.ts'
import { parseJson } from '../control/format/json-fault.ts'

/** The most specific kinds first, because all of them have a key. */
const FORMS = [consul, etcd, hearsay]

export function detectJsonFormat(value: unknown): JsonForm | undefined {
  return isObject(value) ? FORMS.find((form) => form.matches(value)) : undefined
}

/** Reads one key in the given form. If that fails, the error says how to import settings or records instead. */
export function readKeyInFormat(
  form: JsonForm,
  value: unknown,
  skipReport: SkipReport,
): ImportedKey {
  if (!isObject(value)) throw badFileError(`not a JSON object, but ${describeJsonType(value)}`)
  try {
    return form.read(value, skipReport)
  } catch (error) {
    // Settings may have one that is called "key" or "value".
    const mayBeSettings =
      error instanceof HearsayError &&
      /^(?:unknown field|"(?:key|value)" must be a string)/.test(error.message)
    throw mayBeSettings
      ? badFileError(
          `${error.message}${error.message.endsWith('?') ? ' For' : '; for'} one object of settings, add --format json; for a list of records, --key FIELD, and --as-json to store each as it is`,
        )
      : error
  }
}

/** `named`: the form that the user has given. `namedValues` also stands for a list of pairs. */
export function readDocument(
  text: string,
  skipReport: SkipReport,
  named?: JsonForm,
): { form: string; keys: FileKey[]; warning?: string } {
  const values = Array.from(splitJsonValues(text), ({ line, column, text: one }) => ({
    line,
    value: addLineNumberToErrors(line, () => parseJson(one, { line, column })),
  }))
  const [first] = values
  if (first === undefined) return { form: 'an empty list', keys: [] }
  const { line, value } = first
  const each = (read: (value: unknown) => ImportedKey): FileKey[] =>
    values.map((one) => ({
      line: one.line,
      key: addLineNumberToErrors(one.line, () => read(one.value)),
    }))
  const mayBe = (form: JsonForm): boolean => (named ?? form) === form
  const isList = /^\s*\[/.test(text)
  const alone = values.length === 1 && !isList
  if (
    alone &&
    isObject(value) &&
    detectJsonFormat(value) === undefined &&
    !resemblesKeyValueRecord(value)
  ) {
    if (mayBe(etcd) && isEtcdResponse(value)) {
      const keys = addLineNumberToErrors(line, () =>
        parseEtcdResponse(value, skipReport).map((one) => ({
          line,
          key: readKeyInFormat(etcd, one, skipReport),
        })),
      )
      return { form: etcd.name, keys }
    }
    if (named === undefined) return readObjectAsKeys(value, { text, line }, skipReport)
  }
  if (Array.isArray(value) && mayBe(namedValues))
    return { form: 'a JSON list of pairs', keys: each(parseKeyValuePair) }
  const objects = values.map((one) => one.value).filter(isObject)
  const form = named ?? detectObjectFormat(objects, alone)
  const read = { form: form.name, keys: each((one) => readKeyInFormat(form, one, skipReport)) }
  if (named !== undefined || !isList || !mayBeConsul(objects)) return read
  const warning =
    'all values look like base64, as in a file for Consul, and are taken as they are. ' +
    '--format consul decodes them; --format hearsay ends this warning'
  return { ...read, warning }
}

function detectObjectFormat(objects: readonly JsonObject[], alone: boolean): JsonForm {
  const [first = {}] = objects
  // Alone, such an object may as well be two settings, called name and value.
  if (!alone && namedValues.matches(first)) return namedValues
  const form = detectJsonFormat(first) ?? hearsay
  return form === hearsay && objects.some((one) => consul.matches(one)) ? consul : form
}

/** Whether the field names resemble `key` and `value`. {"Key":"a","Val":"b"} is one key with a value, not two keys. */
function resemblesKeyValueRecord(object: JsonObject): boolean {
  const meant = Object.keys(object).map((name) => findClosestName(name, ['key', 'value']))
  return meant.includes('key') && meant.includes('value')
}

function readObjectAsKeys(
  object: JsonObject,
  { text, line }: { text: string; line: number },
  skipReport: SkipReport,
) {
  const pairs = Object.entries(object)
  if (!pairs.every((pair): pair is [string, string] => typeof pair[1] === 'string')) {
    return { form: JSON_SETTINGS, keys: readJsonSettings(text, skipReport) }
  }
  const keys = pairs.map(([name, value]) => ({
    line,
    key: addLineNumberToErrors(line, () => keyFromTextPair(name, value)),
  }))
  return { form: 'a JSON object of texts', keys }
}

function parseKeyValuePair(value: unknown): ImportedKey {
  if (!Array.isArray(value) || value.length !== 2) throw badFileError('not a pair ["key", "value"]')
  const [key, text] = value as unknown[]
  return { key: parseUtf8Bytes(key, 'key'), siblings: [{ value: parseUtf8Bytes(text, 'value') }] }
}

function describeJsonType(value: unknown): string {
  if (value === null) return 'null'
  if (Array.isArray(value)) return 'a list'
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`
}
