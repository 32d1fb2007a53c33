/** What a line of an import asks for. */
import assert from 'node:assert/strict'
import { parseImportedKey, isImportable } from '../../../src/control/format/import-json.ts'
import type { JsonObject } from '../../../src/control/format/json.ts'
import { utf8 } from '../../harness/control.ts'

const [key, a, b, none] = [utf8('k'), utf8('a'), utf8('b'), new Uint8Array(0)]
const expiresAt = Date.UTC(2100, 0)

const READ: [title: string, line: JsonObject, imported: object][] = [
  ['a key-value pair', { value: 'a' }, { siblings: [{ value: a }] }],
  [
    'a put with its expiry',
    { op: 'put', value: 'a', expiresAt },
    { siblings: [{ value: a, expiresAt }] },
  ],
  ['an expiry of zero as no expiry', { value: 'a', expiresAt: 0 }, { siblings: [{ value: a }] }],
  [
    'a line with one value and a siblingCount of 3 as missing two siblings',
    { value: 'a', siblingCount: 3 },
    { siblings: [{ value: a }], missing: 2 },
  ],
  [
    'concurrent values, and flags those of an unknown data type',
    {
      siblings: [
        { value: 'a', kind: 'register' },
        { value: 'b', kind: 'stream' },
      ],
    },
    { siblings: [{ value: a }, { value: b, unknownKind: true }] },
  ],
  [
    'a counter',
    { kind: 'counter', value: '5', expiresAt },
    { siblings: [{ value: utf8('5'), expiresAt }], kind: 'counter' },
  ],
  [
    'a hash with the concurrent values of a field',
    {
      siblings: [{ kind: 'hash', size: 1 }],
      fields: [
        { field: 'a', value: 'a' },
        { field: 'a', value: 'b', beside: true },
      ],
    },
    {
      siblings: [{ value: none }],
      kind: 'hash',
      size: 1,
      parts: [
        { field: a, value: a },
        { field: a, value: b, beside: true },
      ],
    },
  ],
  [
    'a continuation line of a set, with its expiry',
    { siblings: [{ kind: 'set', expiresAt }], members: [{ member: 'b' }], continued: true },
    {
      siblings: [{ value: none, expiresAt }],
      kind: 'set',
      parts: [{ member: b }],
      continued: true,
    },
  ],
  [
    'a hash without parts if the line omits the fields',
    { kind: 'hash', size: 2 },
    { siblings: [{ value: none }], kind: 'hash', size: 2, parts: [] },
  ],
  [
    'a string without the set members of its line',
    { siblings: [{ value: 'a' }], members: [{ member: 'b' }] },
    { siblings: [{ value: a }] },
  ],
]

const REFUSED: [what: string, line: JsonObject, message: string | RegExp][] = [
  ['a delete operation', { op: 'delete' }, '"op" must be "put": import deletes nothing'],
  [
    'the unknown field "ttl", suggesting "expiresAt"',
    { value: 'a', ttl: 5 },
    'unknown field "ttl"; did you mean "expiresAt", milliseconds since 1970?',
  ],
  [
    'a misspelt field, suggesting the right name',
    { valeu: 'a' },
    'unknown field "valeu"; did you mean "value"?',
  ],
  [
    'an unknown field next to "siblings"',
    { siblings: [{ value: 'a' }], ttl: 5 },
    /^unknown field "ttl"; known are key, /,
  ],
  [
    'an unknown field inside a sibling',
    { siblings: [{ value: 'a', comment: '' }] },
    /^unknown field "comment"; known are value, /,
  ],
  [
    'an empty list of siblings',
    { siblings: [] },
    '"siblings" must be a list of at least one value',
  ],
  [
    'a "siblings" field that is not a list',
    { siblings: 'a' },
    '"siblings" must be a list of at least one value',
  ],
  [
    'a "members" field that is not a list',
    { siblings: [{ kind: 'set' }], members: 'a' },
    '"members" must be a list',
  ],
  [
    'a set member that is not an object',
    { siblings: [{ kind: 'set' }], members: ['a'] },
    'one of "members" is not a JSON object',
  ],
  ['a negative expiry', { value: 'a', expiresAt: -1 }, /^"expiresAt" must be an integer/],
  [
    'a fractional expiry',
    { value: 'a', expiresAt: expiresAt + 0.5 },
    /^"expiresAt" must be an integer/,
  ],
]

describe('the JSON import', () => {
  for (const [title, line, imported] of READ) {
    it(`reads ${title}`, () => {
      assert.deepEqual(parseImportedKey({ key: 'k', ...line }), { key, missing: 0, ...imported })
    })
  }

  for (const [what, line, message] of REFUSED) {
    it(`rejects ${what}`, () => {
      assert.throws(() => parseImportedKey({ key: 'k', ...line }), { code: 'BAD_REQUEST', message })
    })
  }

  it('recognises a line in export format by its key, value or siblings field', () => {
    const own = [{ key: '' }, { valueBase64: '' }, { siblings: [] }]
    assert.deepEqual([...own, { Key: '' }, {}].filter(isImportable), own)
  })
})
