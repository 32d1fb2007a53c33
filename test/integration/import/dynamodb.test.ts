/** Exports and scans of DynamoDB, in the layouts of its export to S3 and of `aws dynamodb scan`. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { utf8 } from '../../harness/control.ts'
import { describeEachMap } from '../../harness/each-map.ts'
import { lines, promptAtDaemon, said } from '../../harness/prompt.ts'
import { read, refusal } from '../../unit/import/reading.ts'

const TOTAL = '12345678901234567890.123456789012345678'
const FIRST = {
  customer: { S: 'anna' },
  order: { N: '1' },
  total: { N: TOTAL },
  paid: { BOOL: true },
  note: { NULL: true },
  seal: { B: 'AP8B' },
  tags: { SS: ['thé', 'gift'] },
  sizes: { NS: ['1.50', '9007199254740993'] },
  marks: { BS: ['AQ=='] },
  to: { M: { city: { S: 'Köln' }, more: { M: {} } } },
  lines: { L: [{ M: { S: { N: '2' } } }, { NULL: true }] },
}
const SECOND = { customer: { S: 'anna' }, order: { N: '2' } }
const AS_JSON = {
  'anna/1': `{"customer":"anna","order":1,"total":${TOTAL},"paid":true,"note":null,"seal":"AP8B","tags":["thé","gift"],"sizes":[1.50,9007199254740993],"marks":["AQ=="],"to":{"city":"Köln","more":{}},"lines":[{"S":2},null]}`,
  'anna/2': '{"customer":"anna","order":2}',
}
const OPTIONS = { format: 'dynamodb', key: 'customer,order', asJson: true } as const

const exported = (...items: object[]): string =>
  lines(...items.map((Item) => JSON.stringify({ Item })))
const scanned = (Items: object[], more = {}): string =>
  `${JSON.stringify({ Items, Count: Items.length, ScannedCount: Items.length, ConsumedCapacity: null, ...more }, null, 4)}\n`

describe('import of DynamoDB items', () => {
  for (const [numbers, count] of [
    [['2', '9', '10', '100'], 1],
    [['-2', '-1'], 1],
    [['1700000000', '1700000001.5'], 0],
  ] as const) {
    it(`${count === 0 ? 'does not warn' : 'warns once'} of the order of the sort keys ${numbers.join(', ')}`, async () => {
      const warnings: string[] = []
      const items = numbers.map((N) => ({ customer: { S: 'anna' }, order: { N } }))
      await read(exported(...items), 7, { ...OPTIONS, onWarning: (text) => warnings.push(text) })
      assert.equal(warnings.filter((text) => /"order" .* sort as text/.test(text)).length, count)
    })
  }

  for (const [name, content] of Object.entries({
    'an export': exported(FIRST, SECOND),
    'the joined gzip files of an export': Buffer.concat(
      ['', exported(FIRST), '', exported(SECOND)].map((one) => gzipSync(one)),
    ),
    'a scan': scanned([FIRST, SECOND]),
    'a scan on one line': JSON.stringify({ Count: 2, Items: [FIRST, SECOND] }),
    'the pages of a scan': scanned([FIRST], { LastEvaluatedKey: SECOND }) + scanned([SECOND]),
    'one item on each line': lines(JSON.stringify(FIRST), JSON.stringify(SECOND)),
  })) {
    it(`removes the type wrappers from ${name}, and keeps every digit`, async () => {
      assert.deepEqual((await read(content, 7, OPTIONS)).keys, AS_JSON)
    })
  }

  it('reads joined files that do not end with a line break', async () => {
    const content = exported({ ...SECOND, order: { N: '0' } }, FIRST).trim() + exported(SECOND)
    const { keys, lines: numbers } = await read(content, 7, OPTIONS)
    assert.deepEqual([keys['anna/2'], numbers], [AS_JSON['anna/2'], [1, 2, 2]])
  })

  it('writes each number that DynamoDB takes as one of JSON', async () => {
    const n = { NS: ['+1', '007', '-.5', '1.', '0', '100', '0.10', '1E-130'] }
    const { keys } = await read(exported({ ...SECOND, n }), 1000, OPTIONS)
    assert.match(keys['anna/2']!, /"n":\[1,7,-0\.5,1,0,100,0\.10,1E-130\]/)
  })

  it('takes a binary key as base64, and attributes that are called Item or Items', async () => {
    const content = lines('{"Item":{"B":"AP8B"}}', '{"Item":{"Item":{"S":"a"},"Items":{"L":[]}}}')
    assert.deepEqual((await read(content, 1000, { ...OPTIONS, key: 'Item' })).keys, {
      AP8B: '{"Item":"AP8B"}',
      a: '{"Item":"a","Items":[]}',
    })
  })

  it('names the line or the item that it cannot read, and the cause', async () => {
    let deep: object = { S: '' }
    for (let level = 0; level < 200; level++) deep = { L: [deep] }
    for (const [item, reason] of [
      [{ ...SECOND, a: 1 }, /attribute "a" is not a value of DynamoDB/],
      [{ ...SECOND, a: { M: { b: { N: 1 } } } }, /attribute "a.b" is not a value of DynamoDB/],
      [{ ...SECOND, a: { NS: ['1', '.'] } }, /attribute "a\[1\]" is not a number/],
      [{ ...SECOND, a: { B: '?' } }, /"a" is not base64/],
      [{ ...SECOND, a: deep }, /nested more than 100 levels/],
      [{ ...SECOND, order: { L: [] } }, /the key "order" is no string, number or binary/],
      [{ id: { S: 'a' } }, /no attribute "customer,order"; its attributes are "id"/],
      [FIRST, /an earlier item has the key "anna\/1", too; if the table has a sort key/],
    ] as const) {
      const ofExport = await refusal(exported(FIRST, item), OPTIONS)
      assert.match(ofExport.message, reason)
      assert.deepEqual(
        [ofExport.line, (await refusal(scanned([FIRST, item]), OPTIONS)).message],
        [2, `item 2: ${ofExport.message}`],
      )
    }
  })

  it('says what to do with the other files of an export', async () => {
    for (const [content, reason] of [
      ['{"itemCount":8,"dataFileS3Key":"data/a.json.gz"}', /a manifest; the items are in/],
      ['$ion_1_0 {Item:{Id:103.}}', /Amazon Ion: export the table as DynamoDB JSON/],
      ['{"Metadata":{"WriteTimestampMicros":{"N":"1"}},"Keys":{}}', /make a full export/],
    ] as const) {
      assert.match((await refusal(content, OPTIONS)).message, reason)
    }
  })
})

describeEachMap('hearsay import --format dynamodb', (served) => {
  const { shows, type, file } = promptAtDaemon(served)
  const FLAGS = '--format dynamodb --key customer,order'
  const importOf = (content: string, flags: string): string => {
    writeFileSync(file('file'), content)
    return `import ${file('file')} ${flags}`.trim()
  }

  it('makes a hash of each item, with the bytes of binary attributes', async () => {
    await shows(importOf(exported({ ...FIRST, seal: { B: 'dGVh' } }), FLAGS), {
      err: said(
        'left out: 1 attribute without a value; 1 empty object',
        'imported 1 key, read as DynamoDB items',
      ),
    })
    for (const [field, value] of Object.entries({
      total: TOTAL,
      seal: 'tea',
      'to/city': 'Köln',
      marks: '["AQ=="]',
    })) {
      assert.equal((await type(`hget anna/1 ${field}`)).out.trim(), value)
    }
  })

  it('lets items expire as DynamoDB does with --ttl-attribute', async () => {
    const now = Math.floor(Date.now() / 1000)
    const ends = [{ N: `${now + 3600}` }, { N: `${now - 3600}` }, { N: '0' }, { S: `${now}` }]
    const items = ends.map((end, order) => ({ ...SECOND, order: { N: `${order}` }, end }))
    await shows(importOf(scanned(items), `${FLAGS} --ttl-attribute end`), {
      err: said(
        'left out: 2 TTLs, because end is absent or has no time in seconds; 1 expired value',
        'imported 3 keys, read as DynamoDB items',
      ),
    })
    const expiries = items.map((_, order) =>
      served.map.get(utf8(`anna/${order}`))?.siblings.map((one) => one.expiresAt),
    )
    assert.deepEqual(expiries, [[(now + 3600) * 1000], undefined, [undefined], [undefined]])
  })

  it('refuses a scan that did not reach the end of the table, unless that is allowed', async () => {
    const line = importOf(scanned([SECOND], { NextToken: 'eyJ' }), FLAGS)
    const { code, err } = await type(line)
    assert.match(err, /the scan stopped before it.*nothing was imported/)
    assert.equal(code, 1)
    assert.equal((await type(`${line} --allow-incomplete`)).code, 0)
  })

  it('reads such files as other JSON without the flag, and names it', async () => {
    for (const [content, flags, result] of [
      [scanned([SECOND]), '', /imported 3 keys, read as JSON settings/],
      [exported(SECOND), '--key Item.order.N --as-json', /imported 1 key, read as JSON lines/],
      [exported(FIRST, SECOND), '', /nothing was imported/],
    ] as const) {
      const { err } = await type(importOf(content, flags))
      assert.match(err, /warning: this looks like items of DynamoDB: --format dynamodb/)
      assert.match(err, result)
    }
  })

  it('rejects flags that do not go together', async () => {
    for (const [flags, message] of [
      ['--format dynamodb', /needs --key with the partition key/],
      ['--key order --ttl-attribute end', /needs --format dynamodb/],
    ] as const) {
      const { code, err } = await type(importOf(exported(SECOND), flags))
      assert.match(err, message)
      assert.notEqual(code, 0)
    }
  })
})
