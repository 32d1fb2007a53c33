/** CSV as spreadsheets and people write it. */
import assert from 'node:assert/strict'

import { readCsv } from '../../../src/cli/import/csv.ts'
import { LeftOut } from '../../../src/cli/import/file-key.ts'
import { readKeys } from '../../../src/cli/import/read-file.ts'

const pairs = (text: string) =>
  readCsv(text).map(({ key }) =>
    [key.key, key.siblings[0]!.value].map((bytes) => Buffer.from(bytes).toString()),
  )

describe('import: CSV', () => {
  const expected = [
    ['color', 'blue'],
    ['a, b', ' say "hi"'],
  ]
  const same = {
    plain: 'key,value\ncolor,blue\n"a, b"," say ""hi"""\n',
    'a space behind each separator': 'key, value\ncolor, blue\n"a, b", " say ""hi"""\n',
    'spaces in the header': 'key ,value \ncolor,blue\n"a, b"," say ""hi"""\n',
    'an empty third column': 'key,value,\ncolor,blue,\n"a, b"," say ""hi""",\n',
    'blank lines': 'key,value\n\ncolor,blue\n   \n,\n"a, b"," say ""hi"""\n',
    'the value first': '\nvalue;key\nblue;color\n" say ""hi""";"a, b"',
    'names in the place of keys': 'Name,Value\ncolor,blue\n"a, b"," say ""hi"""\n',
    "Excel's own line": 'sep=;\r\nKey;Value\r\ncolor;blue\r\n"a, b";" say ""hi"""\r\n',
  }
  for (const [name, text] of Object.entries(same)) {
    it(`reads one with ${name}`, () => assert.deepEqual(pairs(text), expected))
  }

  it('takes a file that begins with the line of Excel for CSV', async () => {
    async function* file() {
      yield Buffer.from('sep=,\r\nkey,value\r\na,b\r\n')
    }
    assert.equal((await readKeys(file(), new LeftOut())).form, 'CSV')
  })

  it('names a column that it cannot take, and the line of a cell too many', () => {
    assert.throws(() => pairs('key,value,Remarks\na,b,c\n'), /the CSV column "Remarks" is neither/)
    assert.throws(() => pairs('key,value,\na,b,\na,b,c\n'), { line: 3, message: /^3 columns/ })
    assert.throws(() => pairs('color,blue\n'), /first line does not name the columns/)
  })

  it('keeps the space before a cell if the header has none, and reads empty cells', () => {
    assert.deepEqual(pairs('key,value\na, b\nc,""\n ,d\ne,'), [
      ['a', ' b'],
      ['c', ''],
      [' ', 'd'],
      ['e', ''],
    ])
    assert.deepEqual(pairs('key,value'), [])
  })

  for (const [text, refusal] of [
    ['key,color\n', { message: /does not name the columns/ }],
    ['color,value\n', { message: /does not name the columns/ }],
    ['sep=,\n\nkey,value\nalone\n', { line: 4, message: /^1 columns?, but there must be two/ }],
    ['key,value\na,5" disk\n', { line: 2, message: /is inside a cell/ }],
    ['key,value\na,"b"c\n', { line: 2, message: /is inside a cell/ }],
    ['"key","value"\na,"b', { line: 2, message: /is not closed/ }],
    ['\nkey,value\na,"b', { line: 3, message: /is not closed/ }],
  ] as const) {
    it(`refuses ${JSON.stringify(text)}`, () => assert.throws(() => pairs(text), refusal))
  }
})
