/** Queries have one meaning on the command line, in templates and in the Node client. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { loadTemplate } from '../../../../src/cli/act/template.ts'
import { TrackedMapView } from '../../../../src/cli/act/tracked-map-view.ts'
import { connect } from '../../../../src/client/index.ts'
import type { Client } from '../../../../src/client/index.ts'
import { ControlClient } from '../../../../src/control/client/client.ts'
import { collect, utf8 } from '../../../harness/control.ts'
import { lines, promptAtDaemon, said } from '../../../harness/prompt.ts'
import { describeEachMap } from '../../../harness/each-map.ts'

describeEachMap('key queries', (served) => {
  const { shows, type, file } = promptAtDaemon(served)
  let map: Client
  beforeEach(async () => {
    map = await connect({ socket: served.socketPath })
    await map.batch(['1', '2', '3'].map((value) => ({ op: 'put', key: `log/${value}`, value })))
    await map.hset('p/boot', { category: 'shoes', price: '120' })
    await map.hset('p/cap', { category: 'hats', price: '9' })
    await map.hset('p/clog', { category: 'shoes', price: '35.5' })
    await map.zadd('z', { anna: 1, ben: 2, cleo: 3 })
  })

  it('filter, order and count keys on the command line', async () => {
    await shows('list log/ --reverse --limit 2 --values', { out: lines('log/3\t3', 'log/2\t2') })
    await shows('list --from log/2 --before log/3', { out: lines('log/2') })
    await shows('list --delimiter /', { out: lines('log/', 'p/', 'z') })
    await shows('list --delimiter / --limit 1 --json', { out: lines('{"folder":"log/"}') })
    await shows('list log/ --count', { out: lines('3') })
    await shows('list --where price>9 --count --json', { out: lines('{"count":2,"scanned":7}') })
    await shows('list p/ --where category=shoes --where price<50 --fields', {
      out: lines('p/clog\tcategory=shoes\tprice=35.5'),
      err: said('read 3 keys, found 1'),
    })
    const { out } = await type('list p/cap --fields --json')
    assert.match(out, /"fields":\[\{"field":"category","value":"hats"\},\{"field":"price"/)
    await shows('zrange z --from 2 --before inf --reverse', { out: lines('cleo\t3', 'ben\t2') })
  })

  it('select which keys "export" and "del" act on', async () => {
    assert.match((await type('export --prefix log/ --from log/3')).out, /^\{"key":"log\/3".*\n$/)
    await shows('del --prefix log/ --before log/3', { err: said('deleted 2 keys') })
    await shows('del --from p/c --before q', { err: said('deleted 2 keys') })
    await shows('list', { out: lines('log/3', 'p/boot', 'z') })
  })

  it('are rejected if they are invalid', async () => {
    for (const [line, message] of [
      ['del --prefix log/ --from 2', /from must be a whole key/],
      ['del --prefix log/ --from=', /--from is empty/],
      ['del --before p z', /keys or --before, not both/],
      ['list --where price', /where: expected FIELD=VALUE/],
      ['list --where price!=3', /where: expected FIELD=VALUE/],
      ['list --where price<low', /expected a number after </],
      ['list --delimiter=', /delimiter is empty/],
      ['zrange z --from low', /--from: expected a number/],
    ] as const) {
      const { code, err } = await type(line)
      assert.match(err, message)
      assert.notEqual(code, 0)
    }
    await map.rpush('list', 'one')
    await assert.rejects(map.lrange('list', { from: 1 } as object), { code: 'WRONG_KIND' })
    assert.equal(await map.count(), 8)
  })

  it('filter, order and count keys in the Node client', async () => {
    assert.deepEqual(
      await collect(map.list('log/', { before: 'log/3', reverse: true, limit: 1 })),
      [{ key: 'log/2', value: '2' }],
    )
    assert.deepEqual(await collect(map.list('', { delimiter: '/', after: 'log/', limit: 1 })), [
      { key: 'p/', value: '', folder: true },
    ])
    const scanned: number[] = []
    const options = { where: 'category=hats', onScanned: (keys: number) => scanned.push(keys) }
    assert.deepEqual(await collect(map.list('p/', { ...options, fields: true })), [
      { key: 'p/cap', value: '', kind: 'hash', fields: { category: 'hats', price: '9' } },
    ])
    assert.deepEqual([await map.count('', options), scanned], [1, [3, 7]])
    assert.deepEqual(await map.zrange('z', { from: 2, before: 3 }), [{ member: 'ben', score: 2 }])
  })

  it('work in templates, and trigger a re-render when a key under the prefix changes', async () => {
    for (const [source, expected, changed] of [
      ['"log/" | list: reverse: true, limit: 2 | map: "value" | join', '3 2', 'log/1'],
      ['"" | list: delimiter: "/" | where: "folder" | map: "name" | join', 'log/ p/', 'a'],
      [
        '"p/" | list: where: "category=shoes", where: "price<50" | map: "value" | map: "price" | join',
        '35.5',
        'p/cap',
      ],
      ['"log/" | count: from: "log/2"', '2', 'log/9'],
      ['"z" | zrange: from: 2, reverse: true | map: "member" | join', 'cleo ben', 'z'],
      ['"absent" | zrange | size', '0', 'absent'],
    ] as const) {
      writeFileSync(file('template'), `{{ ${source} }}`)
      const view = new TrackedMapView(new ControlClient({ socketPath: served.socketPath }))
      assert.equal(await (await loadTemplate(file('template')))(view), expected)
      assert.ok(view.isOutdatedBy({ key: utf8(changed) }), source)
    }
  })
})
