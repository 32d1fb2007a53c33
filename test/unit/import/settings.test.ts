/** Settings as people keep them: JSON, YAML and `.env`. */
import assert from 'node:assert/strict'
import { read, refusal } from './reading.ts'

describe('import of JSON and YAML settings', () => {
  const KEYS = {
    on: 'true',
    price: '1.50',
    id: '12345678901234567890',
    'db/host': 'a, b',
    'db/pool/size': '1e3',
    hosts: '["a",1.0,null,{"b":false}]',
    note: 'one\ntwo\n',
  }
  const JSON_TEXT = `{
  "on": true, "price": 1.50, "id": 12345678901234567890,
  "db": { "host": "a, b", "pool": { "size": 1e3 }, "unset": null, "empty": {} },
  "hosts": [ "\\u0061", 1.0, null,
    { "b": false } ],
  "note": "one\\ntwo\\n"
}`
  const YAML = `# settings
on: true
price: 1.50
id: 12345678901234567890
db:
  host: a, b
  pool: { size: 1e3 }
  unset:
  empty: {}
hosts:
  - a
  - 1.0
  - ~
  - b: False
note: |
  one
  two
`
  for (const [what, form, text] of [
    ['JSON', 'JSON settings', JSON_TEXT],
    ['YAML', 'YAML', YAML],
    ['YAML between document markers', 'YAML', `---\n${YAML}---\n`],
  ] as const) {
    it(`reads ${what} with numbers verbatim, also with a BOM, CRLF or UTF-16`, async () => {
      const windows = `\ufeff${text.replaceAll('\n', '\r\n')}`
      for (const content of [text, windows, Buffer.from(windows, 'utf16le')]) {
        const found = await read(content)
        assert.deepEqual(
          [found.form, found.keys, found.leftOut],
          [form, KEYS, ['1 setting', '1 empty object']],
        )
      }
    })
  }

  const taken: [title: string, text: string, keys: Record<string, string>][] = [
    [
      'keeps YAML scalars such as no, 007 and dates as text',
      'a: no\nb: 007\nc: [0x1F, .inf]\n1.10: 2024-01-02',
      { a: 'no', b: '007', c: '["0x1F",".inf"]', '1.10': '2024-01-02' },
    ],
    ['keeps commas and semicolons in a YAML value', 'hosts: a, b; c', { hosts: 'a, b; c' }],
    [
      'resolves YAML anchors and merge keys',
      'a: &x { b: 1, c: 2 }\nd:\n  c: 3\n  <<: *x',
      { 'a/b': '1', 'a/c': '2', 'd/b': '1', 'd/c': '3' },
    ],
    [
      'takes the last of duplicate JSON keys, and accepts __proto__ as a key',
      '{"a":1,"a":2,"__proto__":{"b":3}}',
      { a: '2', '__proto__/b': '3' },
    ],
  ]
  for (const [title, text, keys] of taken) {
    it(title, async () => assert.deepEqual((await read(text)).keys, keys))
  }

  it('uses the format that the user specifies', async () => {
    const keys = { key: 'a', value: '1' }
    assert.deepEqual((await read('{"key":"a","value":1}', 9, { format: 'json' })).keys, keys)
    assert.deepEqual((await read('{key: a, value: 1}', 9, { format: 'yaml' })).keys, keys)
    assert.deepEqual((await read('key: a\nvalue=1', 9, { format: 'env' })).keys, keys)
  })

  // Few wide levels, because each level copies the text. Line 5 exceeds the limit only with the lines before it.
  const laughs = Array.from(
    { length: 9 },
    (_, n) => `a${n + 1}: &a${n + 1} [${Array<string>(10).fill(`*a${n}`).join(', ')}]`,
  )
  const refused: [what: string, text: string, line: number, message: RegExp][] = [
    [
      'two JSON paths that flatten to the same key',
      '{"a/b": 1,\n"a": {"b": 2}}',
      2,
      /the key "a\/b" is already on line 1/,
    ],
    ['a duplicate YAML key', 'a: 1\na: 2', 2, /the key "a" is already on line 1/],
    ['a second YAML document', 'a: 1\n---\nb: 2', 2, /a second YAML document/],
    ['an unclosed quotation mark in YAML', 'a: 1\nb: "open', 2, /^not YAML: .* at column \d+$/],
    ['a tab as YAML indentation', 'a:\n\tb: 1', 2, /^not YAML: tab as indent/],
    ['an unknown YAML tag', 'a: 1\nb: !vault x', 2, /a tag that import does not know/],
    ['a YAML alias that refers to itself', 'a: &a [*a]', 1, /no anchor before it/],
    ['an unquoted {{template}} in YAML', 'a: {{ b }}', 1, /quote a \{\{template\}\}/],
    ['a YAML list at the top level', '- a\n- b', 1, /must be "name: value"/],
    [
      'JSON nested more than 100 levels deep',
      `${'{"a":'.repeat(5000)}1${'}'.repeat(5000)}`,
      1,
      /nested more than 100 levels/,
    ],
    [
      'YAML nested more than 100 levels deep',
      `a: ${'['.repeat(200)}${']'.repeat(200)}`,
      1,
      /nested more than 100 levels/,
    ],
    [
      'a YAML alias bomb (billion laughs)',
      [`a0: &a0 ${'x'.repeat(25_000)}`, ...laughs].join('\n'),
      5,
      /expand to more than/,
    ],
  ]
  for (const [what, text, line, message] of refused) {
    it(`rejects ${what}`, async () => {
      const found = await refusal(text)
      assert.match(found.message, message)
      assert.equal(found.line, line)
    })
  }
})

/** The values are what dotenv 18 and `docker compose config` make of these lines. */
describe('import of a .env file', () => {
  const agreed: [title: string, line: string, value: string][] = [
    ['keeps unquoted JSON verbatim', 'A={"foo": "bar"}', '{"foo": "bar"}'],
    ['keeps an apostrophe inside a value', "A=it's", "it's"],
    ['keeps a backtick inside a value', 'A=a`b', 'a`b'],
    [
      'keeps backslashes in an unquoted value',
      String.raw`A=C:\new\table`,
      String.raw`C:\new\table`,
    ],
    ['keeps unknown escapes in double quotes', String.raw`A="C:\Users\x"`, String.raw`C:\Users\x`],
    ['expands CR and LF escapes in double quotes', String.raw`A="a\r\nb"`, 'a\r\nb'],
    ['keeps a $ that starts no variable name', 'A=$1 $(x) $', '$1 $(x) $'],
    ['drops a comment right after a closing quote', 'A="a"#c', 'a'],
    ['accepts a colon as the separator', 'A: b', 'b'],
    ['takes the last of duplicate assignments', 'A=1\nA=2', '2'],
  ]
  for (const [title, line, value] of agreed) {
    it(title, async () => {
      assert.deepEqual((await read(`1B=1\n${line}`)).keys, { '1B': '1', A: value })
    })
  }

  it('keeps $$ at the end of a value, as dotenv does', async () => {
    assert.deepEqual((await read('A=pa$$')).keys, { A: 'pa$$' })
  })

  const disputed: [line: string, literal: string][] = [
    ['A=${HOME}/bin', '${HOME}/bin'],
    ['A="$HOME"', '$HOME'],
    ['A=a$$b', 'a$$b'],
    ['A=a#b # c', 'a#b'],
    ['A=#fff', '#fff'],
    ['A= # c', ''],
    ['A=`a`', 'a'],
    [String.raw`A="a\tb\\n"`, String.raw`a\tb\\n`],
    [String.raw`A="a\"b"`, String.raw`a\"b`],
    [String.raw`A='a\'b'`, String.raw`a\'b`],
    ['A="{"a":"b"}"', '{"a":"b"}'],
    ['A="open', '"open'],
  ]
  for (const [line, literal] of disputed) {
    it(`requires --literal for the ambiguous line '${line}'`, async () => {
      const text = `B=1\n${line}\nC=2\n`
      const found = await refusal(text)
      assert.match(found.message, /^the value of A .*--literal/)
      assert.equal(found.line, 2)
      assert.deepEqual((await read(text, 9, { literal: true })).keys, {
        B: '1',
        A: literal,
        C: '2',
      })
    })
  }
})
