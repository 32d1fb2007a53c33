/** `where-json` has one meaning on the command line, in HTTP, in templates and in the Node client. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { byBarcode, cheaperThan, update } from '../../../../docs/examples/catalogue.ts'
import { loadTemplate } from '../../../../src/cli/act/template.ts'
import { TrackedMapView } from '../../../../src/cli/act/tracked-map-view.ts'
import { connect } from '../../../../src/client/index.ts'
import type { Client } from '../../../../src/client/index.ts'
import { ControlClient } from '../../../../src/control/client/client.ts'
import { VERSION_HEADER } from '../../../../src/control/format/headers.ts'
import { useCannedDaemon } from '../../../harness/canned-daemon.ts'
import { collect, rawRequest } from '../../../harness/control.ts'
import { describeEachMap } from '../../../harness/each-map.ts'
import { lines, promptAtDaemon, said } from '../../../harness/prompt.ts'

const VALUES = {
  boot: `{"name":"Boot","price":120,"size":{"width":9.50},"tags":["new","sale"],"added":"2026-03-01T12:00:00Z",
    "serial":9007199254740993,"note":"a \\"9007199254740993\\\\","stock":[{"shop":"rome","n":0},{"shop":"bern","n":4}],"zip":"1000"}`,
  cap: '\uFEFF {"name":"Été cap","price":"9","tags":["sale"],"added":"2025-12-31","serial":9007199254740992,"zip":1000,"sold":true,"a.b":1}',
  clog: '{"name":"","price":"n/a","tags":[],"sold":null,"size":5,"grid":[[1,2],[3]]}',
  mongo:
    '{"_id":{"$oid":"65f1a2"},"price":{"$numberDecimal":"35.50"},"serial":{"$numberLong":"9223372036854775807"},"added":{"$date":{"$numberLong":"1772366400000"}}}',
  text: 'price=1',
  torn: '{"price":1',
}

const MATCHES: [condition: string, keys: string][] = [
  ['name=Boot', 'boot'],
  ['name=Été cap', 'cap'],
  [' name == "Boot" ', 'boot'],
  ['name=', 'clog'],
  ['size.width=9.5', 'boot'],
  ['.size.width<10', 'boot'],
  ['price<50', 'cap hash mongo'],
  ['price>=35.5', 'boot mongo'],
  ['price>35.5', 'boot'],
  ['price<=9', 'cap hash'],
  ['price>"9"', 'clog'],
  ['zip=1000', 'boot cap'],
  ['zip=1e3', 'cap'],
  ['zip="1000"', 'boot'],
  ['sold=true', 'cap'],
  ['sold=null', 'clog hash'],
  ['added>=2026-03-01', 'boot mongo'],
  ['added<2026-03-01T12', 'cap'],
  ['added<2026', 'cap'],
  ['added=2026-03-01T12:00:00Z', 'boot mongo'],
  ['added=2026-03-01T13:00:00.0+01:00', 'boot mongo'],
  ['added>=2026-03-01T12:00:00Z', 'boot mongo'],
  ['added<2026-03-01T12:00:00.0001Z', 'boot cap mongo'],
  ['added="2026-03-01T12:00:00Z"', 'boot'],
  ['tags=sale', 'boot cap'],
  ['tags[]=new', 'boot'],
  ['tags[0]=sale', 'cap'],
  ['tags.1=sale', 'boot'],
  ['stock.shop=bern', 'boot'],
  ['stock[0].n>0', ''],
  ['grid[0][1]=2', 'clog'],
  ['serial=9007199254740993', 'boot'],
  ['serial>9007199254740992', 'boot mongo'],
  ['serial>9223372036854775806', 'mongo'],
  ['note=a "9007199254740993\\', 'boot'],
  ['_id=65f1a2', 'mongo'],
  ['_id.$oid=65f1a2', 'mongo'],
  ['a\\.b=1', 'cap'],
  ['tags.length>0', ''],
  ['grid.length>0', ''],
  ['constructor.name=Object', ''],
  ['name=Plain text', 'hash'],
  ['size.width>10', 'hash'],
  ['serial<9007199254740991.1', 'hash'],
  ['zip="2000"', 'hash'],
  ['price="1"', ''],
  ['tags[0]=old', 'hash'],
]

describeEachMap('the --where-json filter', (served) => {
  const { shows, type, file } = promptAtDaemon(served)
  const http = async (path: string) => rawRequest(served.socketPath, 'GET', path)
  let map: Client
  beforeEach(async () => {
    map = await connect({ socket: served.socketPath })
    await map.batch(Object.entries(VALUES).map(([key, value]) => ({ op: 'put', key, value })))
    await map.hset('hash', {
      price: '1',
      name: 'Plain text',
      size: '{"width":12}',
      serial: '9007199254740991',
      zip: '"2000"',
      tags: '["old"]',
      sold: 'null',
    })
  })

  it('follows paths, and compares numbers, strings and array elements', async () => {
    for (const [whereJson, expected] of MATCHES) {
      const keys = (await collect(map.list('', { whereJson }))).map(({ key }) => key)
      assert.deepEqual([whereJson, keys.join(' ')], [whereJson, expected])
    }
    assert.equal(await map.count('', { whereJson: ['tags=sale', 'price<50'] }), 1)
  })

  it('works on the command line, in paginated HTTP listings and in templates', async () => {
    await shows('list --where-json tags=sale --where-json price>50', {
      out: lines('boot'),
      err: said('read 7 keys, found 1'),
    })
    await shows('list --where-json price<50 --count', { out: '3\n', err: said('read 7 keys') })
    const page = async (cursor: string) => {
      const { body } = await http(`/v1/page?where-json=price%3C50&limit=1&cursor=${cursor}`)
      return JSON.parse(body.toString()) as { items: { key: string }[]; next: string }
    }
    const first = await page('')
    const items = [...first.items, ...(await page(first.next)).items]
    assert.equal(items.map(({ key }) => key).join(' '), 'cap hash')
    writeFileSync(file('template'), '{{ "" | list: where_json: "tags=sale" | map: "key" | join }}')
    const view = new TrackedMapView(new ControlClient({ socketPath: served.socketPath }))
    assert.equal(await (await loadTemplate(file('template')))(view), 'boot cap')
  })

  it('finds the expected products in the documented catalogue example', async () => {
    const [tea, pot] = [
      { name: 'Tea', barcode: '017', category: 'tea', price: 3.5 },
      { name: 'Pot', barcode: '17', category: 'tea', price: 40 },
    ]
    await update(map, new Map([tea, pot].entries()))
    assert.deepEqual(await cheaperThan(map, 'tea', 5), [tea])
    assert.deepEqual(await byBarcode(map, '17'), pot)
  })

  it('skips no key when large values split the scan into several steps', async () => {
    const pad = 'x'.repeat(600_000)
    for (let n = 0; n < 5; n++) await map.put(`large/${n}`, JSON.stringify({ pad, n }))
    await shows('list large/ --where-json n>=2 --reverse', {
      out: lines('large/4', 'large/3', 'large/2'),
      err: said('read 5 keys, found 3'),
    })
  })

  it('fails with VALUE_TOO_LARGE on a huge JSON array, but accepts a long string of commas', async () => {
    await map.put('large/text', JSON.stringify({ n: 1, text: `"${','.repeat(1_000_001)}` }))
    assert.equal(await map.count('large/', { whereJson: 'n=1' }), 1)
    await map.put('large/nodes', `[${'{},'.repeat(500_000)}{}]`)
    await assert.rejects(map.count('large/', { whereJson: 'n=1' }), {
      code: 'VALUE_TOO_LARGE',
      message: /large\/nodes/,
    })
  })

  it('compares exactly in a large value, wherever its steps end', async () => {
    const rows = Array.from({ length: 5_000 }, (_, n) => `{"t":"\\":1e100,\\\\","n": ${n}}`)
    await map.put('steps/1', `{"rows":[${rows.join()},{"n": 9007199254740993}]}`)
    for (const [whereJson, count] of [
      ['rows.n=9007199254740993', 1],
      ['rows.n=9007199254740992', 0],
      ['rows.n=1024', 1],
      ['rows[4999].t="\\":1e100,\\\\"', 1],
    ] as const)
      assert.equal(await map.count('steps/', { whereJson }), count, whereJson)
  })

  it('is rejected if it is malformed, or would have no effect', async () => {
    for (const [flags, message] of [
      ['price', /expected a path, one of/],
      ['price!=3', /expected a path, one of/],
      ['price=>3', /expected a path, one of/],
      ['size..width=3', /expected a path such as/],
      ['tags[x]=3', /expected a path such as/],
      ['price<', /a number or a text after </],
      ['tags=["sale"]', /expected one value/],
      ["name='Boot'", /in double quotes/],
      ['name="Boot', /in double quotes/],
      ['a=1 --where a=1', /cannot be used with/],
    ] as const) {
      const { code, out, err } = await type(`list --where-json ${flags}`)
      assert.match(err, message)
      assert.deepEqual([code === 0, out], [false, ''])
    }
    for (const path of [
      '/v1/export?where-json=a=1',
      '/v1/keys?where-json=a=1&where=a=1',
      `/v1/keys?${'where-json=a=1&'.repeat(17)}limit=1`,
    ]) {
      assert.equal((await http(path)).status, 400, path)
    }
    assert.notEqual((await type('del --prefix c --where-json price<50')).code, 0)
    assert.equal(await map.count(), 7)
    const query = { prefix: Buffer.from('c'), whereJson: ['price<50'] }
    const control = new ControlClient({ socketPath: served.socketPath })
    await assert.rejects(control.export(query), { code: 'BAD_REQUEST' })
  })

  it('gives a hint if no key has the data type that the filter applies to', async () => {
    const noHash = 'hint: --where met no hash; for values that are JSON use --where-json'
    await shows('list c --where price<50', { err: said('read 2 keys, found 0', noHash) })
    await shows('list c --where price<50 --count --json', {
      out: lines('{"count":0,"scanned":2}'),
      err: said(noHash),
    })
    await shows('list text --where-json price<50', {
      err: said(
        'read 1 key, found 0',
        'hint: --where-json met no hash, and no JSON object or array',
      ),
    })
    await shows('list --where price>50', { err: said('read 7 keys, found 0') })
    await shows('list none --where price>50', { err: said('read 0 keys, found 0') })
  })

  it('has a counterpart for hashes, --where, which warns of a likely typo but still runs', async () => {
    await map.hset('odd', { price: '=1' })
    const meant = 'did you mean "price=1"?'
    await shows('list --where price==1', {
      out: lines('odd'),
      err: said(
        `hint: --where compares the field "price" with "=1"; ${meant}`,
        'read 8 keys, found 1',
      ),
    })
    await shows(['list', '--where', 'price = 1'], {
      err: said(
        `hint: --where compares the field "price " with " 1"; ${meant}`,
        'read 8 keys, found 0',
      ),
    })
  })
})

describe('a version 0.4.0 daemon', () => {
  const daemon = useCannedDaemon()

  it("makes --where-json and --cursor fail with an error that names the daemon's version", async () => {
    for (const [path, line, parameter] of [
      ['/v1/keys', 'list --where-json a=1', 'where-json=a%3D1'],
      ['/v1/keys/feed', 'zrange feed --cursor 1:a', 'cursor=1%3Aa'],
    ] as const) {
      daemon.answers[path] = (response) =>
        response
          .writeHead(400, { [VERSION_HEADER]: '0.4.0' })
          .end('{"code":"BAD_REQUEST","message":"unknown parameter"}')
      const { code, out, err } = await daemon.type(line)
      assert.match(err, /still runs version 0\.4\.0, which does not understand/)
      assert.deepEqual([code === 0, out], [false, ''])
      assert.ok(daemon.asked.some((one) => one.includes(parameter)))
    }
  })
})
