/** Prints hashes and sets, one field or member on each line. */
import type { ControlClient } from '../../control/client/client.ts'
import { parseObject } from '../../control/format/json.ts'
import { fieldJson, fieldOfJson, memberJson, memberOfJson } from '../../control/format/parts.ts'
import type { Field, PartsOf } from '../../control/format/parts.ts'
import type { EntryView } from '../../api/daemon.ts'
import { formatKey, formOf, parseKey } from '../options/bytes.ts'
import type { Form, FormOptions } from '../options/bytes.ts'
import { withClient } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { LineWriter, warnIfIncomplete } from './output.ts'
import { valueText } from './printed-value.ts'

export type PartsOptions = GlobalOptions & FormOptions

/** The exit code is 3 if the key is absent. */
export async function printParts(text: string, of: PartsOf, options: PartsOptions): Promise<void> {
  const form = formOf(options)
  const key = parseKey(text, form, 'KEY')
  const isJson = options.json === true
  await withClient(options, async (client) => {
    const lines = new LineWriter()
    if (of === 'fields') {
      const fields = await client.kinds.fields(key)
      warnIfIncomplete(fields.completeness)
      for await (const one of fields) {
        await lines.write(isJson ? fieldJson(one) : fieldText(one, form))
      }
    } else {
      const members = await client.kinds.members(key)
      warnIfIncomplete(members.completeness)
      for await (const member of members) {
        await lines.write(isJson ? memberJson(member) : formatKey(member, form))
      }
    }
    await lines.flush()
  })
}

function fieldText({ field, value, kind }: Omit<Field, 'siblingCount'>, form: Form): string {
  return `${formatKey(field, form)}\t${valueText({ kind, value }, form)}`
}

/** `text`: the daemon's answer for a whole hash or set. */
export async function printLines(
  text: Uint8Array,
  kind: 'hash' | 'set',
  form: Form,
): Promise<void> {
  const lines = new LineWriter()
  for (const line of Buffer.from(text).toString('utf8').trimEnd().split('\n')) {
    const object = parseObject(line)
    const shown =
      kind === 'hash' ? fieldText(fieldOfJson(object), form) : formatKey(memberOfJson(object), form)
    await lines.write(shown)
  }
  await lines.flush()
}

/** Every field with all its concurrent values, and every member, even if a value of another kind hides them. */
export async function printAllParts(
  client: ControlClient,
  { key, siblings }: EntryView,
  form: Form,
): Promise<void> {
  const kinds = new Set(siblings.map(({ kind }) => kind))
  const lines = new LineWriter()
  if (kinds.has('hash')) {
    await lines.write('fields')
    for await (const { name, siblings: values } of await client.kinds.fieldsWithAll(key)) {
      for (const one of values) await lines.write(`  ${fieldText({ field: name, ...one }, form)}`)
    }
    await lines.write('')
  }
  if (kinds.has('set')) {
    await lines.write('members')
    for await (const member of await client.kinds.membersOfAny(key)) {
      await lines.write(`  ${formatKey(member, form)}`)
    }
    await lines.write('')
  }
  await lines.flush()
}
