/** What filters read once they have built their indexes, and the listing of keys with siblings. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import type { Operation } from '../../../src/api/daemon.ts'
import { loadTemplate } from '../../../src/cli/act/template.ts'
import { TrackedMapView } from '../../../src/cli/act/tracked-map-view.ts'
import { connect } from '../../../src/client/index.ts'
import type { Client, QueryOptions } from '../../../src/client/index.ts'
import { EntryReader } from '../../../src/daemon/data/entry-reader.ts'
import { blind, collect, utf8 } from '../../harness/control.ts'
import { describeEachMap } from '../../harness/each-map.ts'
import { lines, promptAtDaemon, said } from '../../harness/prompt.ts'
import { useReplacements } from '../../harness/replacements.ts'

const COUNT = 600

function product(n: number): Operation[] {
  const key = utf8(`p/${1000 + n}`)
  const members = {
    ean: `"40${n}"`,
    price: `${n}`,
    stock: n === 7 ? '1' : '0',
    tags: `["t${n % 2}"]`,
  }
  const all = Object.entries(members)
  if (n % 2 === 0)
    return all.map(([field, json]) => ({ op: 'hset', key, field: utf8(field), value: utf8(json) }))
  return [
    { op: 'put', key, value: utf8(`{${all.map(([name, json]) => `"${name}":${json}`).join()}}`) },
  ]
}

describeEachMap('a filtered listing', (served) => {
  const { shows, type, file } = promptAtDaemon(served)
  const replace = useReplacements()
  let map: Client
  beforeEach(async () => {
    map = await connect({ socket: served.socketPath })
    await served.map.write(Array.from({ length: COUNT }, (_, n) => product(n)).flat())
  })

  /** The keys without their prefix, and how many the daemon has read. */
  async function find(options: QueryOptions): Promise<[string, number]> {
    let scanned = -1
    const found = await collect(map.list('p/', { ...options, onScanned: (n) => (scanned = n) }))
    return [found.map(({ key }) => key.slice(2)).join(' '), scanned]
  }

  it('scans once, and then reads only what it returns', async () => {
    for (const [options, keys] of [
      [{ whereJson: 'ean=4017' }, '1017'],
      [{ whereJson: 'stock>0' }, '1007'],
      [{ whereJson: ['price>=300', 'price<303', 'tags=t0'] }, '1300 1302'],
      [{ where: 'price=18' }, '1018'],
    ] as const) {
      assert.deepEqual(await find(options), [keys, COUNT])
      assert.deepEqual(await find(options), [keys, keys.split(' ').length])
    }
    assert.deepEqual(await find({ whereJson: 'price>9', reverse: true, limit: 2 }), [
      '1599 1598',
      2,
    ])
    assert.deepEqual(await find({ where: 'price<3' }), ['1000 1002', 2])
  })

  it('parses most documents only once while it builds an index', async () => {
    const more = Array.from({ length: 3 * COUNT }, (_, n): Operation => {
      return { op: 'put', key: utf8(`p/${2000 + n}`), value: utf8(`{"serial":${n},"size":${n}}`) }
    })
    await served.map.write(more)
    let judged = 0
    const getEntry = Reflect.get(EntryReader.prototype, 'getEntry') as (
      ...all: unknown[]
    ) => unknown
    replace(EntryReader.prototype, 'getEntry', function (this: EntryReader, ...all: unknown[]) {
      judged++
      return getEntry.apply(this, all)
    })
    assert.deepEqual(await find({ whereJson: 'serial=1300' }), ['3300', 4 * COUNT])
    assert.deepEqual(await find({ whereJson: ['size>6', 'size<9'], reverse: true }), [
      '2008 2007',
      4 * COUNT,
    ])
    assert.ok(judged < 5 * COUNT, `${judged}`)
  })

  it('sees the writes since, also increments', async () => {
    await find({ whereJson: 'stock>0' })
    await map.hincr('p/1020', 'stock', 3)
    await map.put('p/2000', '{"stock":2}')
    await map.delete('p/1007')
    assert.deepEqual(await find({ whereJson: 'stock>0' }), ['1020 2000', 2])
  })

  it('shows the memory of its indexes in the status and the metrics', async () => {
    await find({ whereJson: 'ean=1' })
    const status = await served.map.status()
    const { count, bytes } = status.memory.indexes!
    assert.ok(count > 0 && bytes > COUNT * 'p/1000'.length)
    assert.match(
      await served.daemon.metrics(status),
      new RegExp(`^hearsay_index_size_bytes.* ${bytes}$`, 'm'),
    )
    assert.match((await type('status')).out, new RegExp(`^ +indexes +${count}, of `, 'm'))
  })

  it('selects the keys with siblings without a scan, in every interface', async () => {
    const [string, hash, value] = [utf8('p/1001'), utf8('p/1004'), utf8('{"price":1}')]
    await served.map.put(string, value, blind(string))
    await map.hincr('p/1002', 'stock', 1)
    assert.deepEqual(await find({ siblings: true }), ['1001', 1])
    await served.map.write([{ op: 'hset', key: hash, field: utf8('tags'), value, beside: true }])
    await shows('list --siblings', {
      out: lines('p/1001', 'p/1004'),
      err: said('read 2 keys, found 2'),
    })
    const page = await served.raw('GET', '/v1/page?siblings=true&where-json=price=4&count=true')
    assert.equal((JSON.parse(String(page.body)) as { count: number }).count, 1)
    writeFileSync(file('template'), '{{ "" | count: siblings: true }}')
    assert.equal(
      await (
        await loadTemplate(file('template'))
      )(new TrackedMapView(served.client)),
      '2',
    )
    assert.equal((await served.raw('GET', '/v1/export?siblings=true')).status, 400)
    await map.put('p/1001', '{}')
    await map.hset('p/1004', { tags: '[]' })
    assert.deepEqual(await find({ siblings: true }), ['', 0])
  })
})
