/** CSV as spreadsheets and people write it. */
import assert from 'node:assert/strict'

import { readCsv } from '../../../src/import/csv.ts'
import { SkipReport } from '../../../src/import/file-key.ts'
import { readKeys } from '../../../src/import/read-file.ts'
import { pieces, read, readRedis, refusal as refusalOf } from './reading.ts'

const pairs = (text: string) =>
  readCsv(text, new SkipReport()).keys.map(({ key }) =>
    [key.key, key.siblings[0]!.value].map((bytes) => Buffer.from(bytes).toString()),
  )

describe('import: the CSV reader', () => {
  const expected = [
    ['color', 'blue'],
    ['a, b', ' say "hi"'],
  ]
  const same = {
    'a plain key,value header': 'key,value\ncolor,blue\n"a, b"," say ""hi"""\n',
    'a space after each separator': 'key, value\ncolor, blue\n"a, b", " say ""hi"""\n',
    'spaces in the header': 'key ,value \ncolor,blue\n"a, b"," say ""hi"""\n',
    'an empty third column': 'key,value,\ncolor,blue,\n"a, b"," say ""hi""",\n',
    'blank lines': 'key,value\n\ncolor,blue\n   \n,\n"a, b"," say ""hi"""\n',
    'the value column first': '\nvalue;key\nblue;color\n" say ""hi""";"a, b"',
    'a Name column instead of a key column': 'Name,Value\ncolor,blue\n"a, b"," say ""hi"""\n',
    "Excel's sep= line": 'sep=;\r\nKey;Value\r\ncolor;blue\r\n"a, b";" say ""hi"""\r\n',
  }
  for (const [name, text] of Object.entries(same)) {
    it(`reads a file with ${name}`, () => assert.deepEqual(pairs(text), expected))
  }

  it("detects CSV by Excel's sep= line", async () => {
    async function* file() {
      yield Buffer.from('sep=,\r\nkey,value\r\na,b\r\n')
    }
    assert.equal((await readKeys(file(), new SkipReport())).form, 'CSV')
  })

  it('warns if two stray quotes in a TSV file join several rows into one cell', async () => {
    const warningOf = async (rows: string) =>
      (await readKeys(pieces(Buffer.from(`key\tvalue\n${rows}`), 1000), new SkipReport())).warning
    assert.match((await warningOf('a\t1\nb\t"open\nc\t2\nd\t27"\n')) ?? '', /begin on line 3 /)
    assert.equal(await warningOf('a\t"two\nlines"\nb\t27"\n'), undefined)
  })

  it('rejects an unknown column, a missing header, and a row with too many cells', () => {
    assert.throws(() => pairs('key,value,Remarks\na,b,c\n'), /the CSV column "Remarks" is neither/)
    assert.throws(() => pairs('key,value,\na,b,\na,b,c\n'), { line: 3, message: /^3 columns/ })
    assert.throws(() => pairs('color,blue\n'), /first line does not name the columns/)
  })

  it("keeps a cell's leading space if the header has none, and reads empty cells", () => {
    assert.deepEqual(pairs('key,value\na, b\nc,""\n ,d\ne,'), [
      ['a', ' b'],
      ['c', ''],
      [' ', 'd'],
      ['e', ''],
    ])
    assert.deepEqual(pairs('key,value'), [])
  })

  for (const [name, text, refusal] of [
    ['a header without a value column', 'key,color\n', { message: /does not name the columns/ }],
    ['a header without a key column', 'color,value\n', { message: /does not name the columns/ }],
    [
      'a row with only one cell',
      'sep=,\n\nkey,value\nalone\n',
      { line: 4, message: /^1 columns?, but there must be two/ },
    ],
    [
      'text after the closing quote of a cell',
      'key,value\na,"b,"c\n',
      { line: 2, message: /only a part of a cell/ },
    ],
    [
      'an unclosed quote in a file with a quoted header',
      '"key","value"\na,"b',
      { line: 2, message: /is not closed/ },
    ],
    [
      'an unclosed quote in a file that starts with a blank line',
      '\nkey,value\na,"b',
      { line: 3, message: /is not closed/ },
    ],
  ] as const) {
    it(`rejects ${name}`, () => assert.throws(() => pairs(text), refusal))
  }
})

describe('import of tabular data', () => {
  const CLEAN = 'sku,title,price\nt-1,"Tea, green",3.50\nt-2,Tee €,\n'
  const HASHES = {
    't-1': ['price=3.50', 'sku=t-1', 'title=Tea, green'],
    't-2': ['price=', 'sku=t-2', `title=${Buffer.from('Tee €').toString('latin1')}`],
  }
  async function hashes(content: string | Buffer, options = {}) {
    const leftOut = new SkipReport()
    const keys = await readKeys(pieces(Buffer.from(content), 7), leftOut, {
      key: 'SKU',
      ...options,
    })
    return readRedis(keys, leftOut)
  }

  const same = {
    'a plain CSV file': CLEAN,
    'an Excel CSV file':
      '\ufeffsep=;\r\nsku;title;price;\r\nt-1;Tea, green;3.50;\r\n;;;\r\nt-2;Tee €;;\r\n',
    'a UTF-16 TSV file': Buffer.from(
      '\ufeffsku\ttitle\tprice\r\nt-1\tTea, green\t3.50\r\nt-2\tTee €\t',
      'utf16le',
    ),
    'a CSV file with a title row': `Products, 2024\n,,\n${CLEAN}`,
    'a CSV file with an indented title row above the header': `,Products,2024\n${CLEAN}`,
    'a CSV file with CR line endings': CLEAN.replaceAll('\n', '\r'),
  }
  for (const [name, content] of Object.entries(same)) {
    it(`makes a hash of each row of ${name}`, async () => {
      assert.deepEqual((await hashes(content)).found, HASHES)
    })
  }

  it('reads a Windows code page if it is specified', async () => {
    const bytes = Buffer.from(CLEAN.replace('€', '\x80'), 'latin1')
    assert.match((await refusalOf(bytes, { key: 'sku' })).message, /--encoding windows-1252/)
    assert.deepEqual((await hashes(bytes, { encoding: 'windows-1252' })).found, HASHES)
  })

  it('reports a line above the header as skipped, and calls an unnamed first column "column1"', async () => {
    const { found, leftOut } = await hashes('Products\n,sku,n\n0,a,1\n')
    assert.deepEqual(
      [found, leftOut],
      [{ a: ['column1=0', 'n=1', 'sku=a'] }, ['1 line above the header']],
    )
    assert.deepEqual((await read('Settings\n\nkey,value\na,b\n', 3)).keys, { a: 'b' })
  })

  it('accepts an unnamed column as the key', async () => {
    const { found } = await hashes(',n\n0,a\n1,b\n', { key: 'column1' })
    assert.deepEqual(found, { 0: ['column1=0', 'n=a'], 1: ['column1=1', 'n=b'] })
  })

  it("finds the real header even if a line above it contains the key column's name", async () => {
    assert.deepEqual((await hashes(`Sorted by,sku\n${CLEAN}`)).found, HASHES)
  })

  const refused: [
    name: string,
    text: string,
    key: string | undefined,
    line: number | undefined,
    RegExp,
  ][] = [
    [
      'a multi-column CSV without --key, and lists its columns',
      CLEAN,
      undefined,
      undefined,
      /columns "sku", "title", "price": .*--key COLUMN/,
    ],
    [
      'an unknown key column, and lists the columns',
      CLEAN,
      'id',
      undefined,
      /no column "id"; its columns are "sku", "title", "price"$/,
    ],
    [
      'duplicate and empty keys, and lists their lines',
      'a,b\n1,"x\r\ny"\n1,x\n ,x\n1,x\n',
      'a',
      4,
      /"1" is already on line 2.*line 5 is empty, line 6 repeats line 2$/,
    ],
    [
      'a key column whose name occurs only in a data row',
      'a,b\n1,id\n2,x\n',
      'id',
      undefined,
      /no column "id"; its columns are "a", "b"$/,
    ],
    [
      'a CSV if --key is missing, and lists an unnamed column as "column1"',
      ',a,b\n0,x,y\n',
      undefined,
      undefined,
      /columns "column1", "a", "b": .*--key COLUMN/,
    ],
    [
      'an unknown key column, and lists an unnamed column as "column1"',
      ',a,b\n0,id,y\n1,z,y\n',
      'id',
      undefined,
      /its columns are "column1", "a", "b"$/,
    ],
    [
      'a CSV if --key is missing, and lists the columns even if the header is on line 2',
      `Products, 2024\n${CLEAN}`,
      undefined,
      undefined,
      /with the columns "sku", "title", "price"/,
    ],
    [
      'an unknown key column, and lists the columns of the header below a title row',
      `Products, 2024\n${CLEAN}`,
      'nr',
      undefined,
      /its columns are "sku", "title", "price"$/,
    ],
    [
      'an unclosed quote in a TSV file',
      'a\tb\n1\t"open\n2\t27" monitor\n',
      'a',
      2,
      /^a quotation mark is not closed/,
    ],
    [
      'a space before the opening quote of a cell',
      'a,b\n1, "x"\n',
      'a',
      2,
      /encloses only a part of a cell/,
    ],
    [
      'text after the closing quote of a cell',
      'a,b\n1,"x""y" z\n',
      'a',
      2,
      /encloses only a part of a cell/,
    ],
    [
      'a duplicate key, and suggests a composite key',
      'a,b\n1,x\n1,y\n',
      'a',
      3,
      /several columns: --key A,B$/,
    ],
    ['a composite key with an unknown column', 'a,b\n1,x\n', 'a,c', undefined, /no column "a,c"/],
    [
      'a JSON object without the key field',
      '[{"id":1},\n{"n":"a"}]',
      'id',
      2,
      /^this object has no field "id"; its fields are "n"$/,
    ],
    [
      'a JSON array element that is not an object',
      '[{"id":1},\n7]',
      'id',
      2,
      /^--key needs JSON objects/,
    ],
    [
      'a JSON array wrapped in an object, and suggests jq',
      '{"products":[{"id":1}]}',
      'id',
      1,
      /take that out first: jq/,
    ],
    [
      'JSON fields whose names collide when flattened',
      '[{"id":1,"a/b":1,"a":{"b":2}}]',
      'id',
      1,
      /^two fields are called "a\/b"$/,
    ],
    [
      'YAML, and suggests converting it to JSON',
      '- id: 1\n  n: a\n',
      'id',
      undefined,
      /looks like YAML: convert it to JSON$/,
    ],
    [
      'JSON that starts with a comment',
      '// shop\n[{"id":1}]',
      'id',
      undefined,
      /this file is neither$/,
    ],
    [
      'a row with fewer cells than the header',
      'a,b,c\n1,2\n',
      'a',
      2,
      /^2 columns, but the header has 3$/,
    ],
    [
      'a row with more cells than the header',
      'a,b\n1,2,3\n',
      'a',
      2,
      /^3 columns, but the header has 2$/,
    ],
    ['duplicate column names', 'a,b,b\n1,2,3\n', 'a', 1, /^two columns are called "b"$/],
  ]
  for (const [name, text, key, line, message] of refused) {
    it(`rejects ${name}`, async () => {
      const found = await refusalOf(text, key === undefined ? {} : { key })
      assert.match(found.message, message)
      assert.equal(found.line, line)
    })
  }
})

describe('the CSV of cqlsh', () => {
  const file = 'key,value\r\nfolder,C:\\\\new\r\nnote,ring\\ntwice\\x07\r\n'
  const warningOf = (text: string, unescapes = false) =>
    readCsv(text, new SkipReport(), undefined, unescapes).warning

  it('has its escapes expanded with --unescape', async () => {
    const { keys } = await read(file, 1000, { unescape: true })
    assert.deepEqual(keys, { folder: 'C:\\new', note: 'ring\ntwice\x07' })
    assert.equal(warningOf(file, true), undefined)
  })

  it('gets a warning without it, unlike a file with other backslashes', () => {
    assert.match(warningOf(file)!, /^line 2 has backslash escapes.*--unescape/)
    assert.equal(warningOf('key,value\na,C:\\new\nb,C:\\Users\n'), undefined)
  })
})
