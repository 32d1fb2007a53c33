/** Lists of {"name": N, "value": V}, as in the environment of a Kubernetes container; with capitals in those of AWS. */
import { badFileError } from './file-key.ts'
import type { JsonForm } from './file-key.ts'
import { requireKnownFields, textField } from './json-fields.ts'

export const namedValues: JsonForm = {
  name: 'a list of names and values',
  matches: (object) =>
    ('name' in object && 'value' in object) || ('Name' in object && 'Value' in object),
  read(object) {
    const [name, value] = 'Name' in object ? ['Name', 'Value'] : ['name', 'value']
    if (object[value] === undefined) throw badFileError(`"${value}" is missing`)
    requireKnownFields(object, [name, value])
    return { key: textField(object, name), siblings: [{ value: textField(object, value) }] }
  },
}
