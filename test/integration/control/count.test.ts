/** A count without a filter reads no keys, and agrees with the listing. */
import assert from 'node:assert/strict'
import type { Operation } from '../../../src/api/daemon.ts'
import { ControlClient } from '../../../src/control/client/client.ts'
import { collect, rawRequest, utf8 } from '../../harness/control.ts'
import { describeEachMap } from '../../harness/each-map.ts'

const value = utf8('v')
const WRITES: Operation[] = [
  { op: 'put', key: utf8('a/1'), value },
  { op: 'put', key: utf8('a/2'), value, expiresAt: Date.now() - 1 },
  { op: 'put', key: utf8('a/3'), value, expiresAt: Date.now() + 3_600_000 },
  { op: 'hset', key: utf8('a/4'), field: utf8('f'), value },
  { op: 'hset', key: utf8('a/4'), field: utf8('g'), value },
  { op: 'incr', key: utf8('b/1') },
  { op: 'incr', key: utf8('b/2') },
  { op: 'delete', key: utf8('b/2') },
]

describeEachMap('a key count', (served) => {
  const client = () => new ControlClient({ socketPath: served.socketPath })
  let scans = 0

  before(async () => {
    await collect(client().write(WRITES))
    const scan = served.map.scan.bind(served.map)
    served.map.scan = (options) => {
      scans++
      return scan(options)
    }
  })

  it('needs no scan unless it has a filter', async () => {
    const [prefix, key] = [utf8('a/'), utf8('a/3')]
    const ranges = [{}, { prefix }, { from: key }, { before: key }, { after: key, reverse: true }]
    const counted = await Promise.all(ranges.map((range) => client().count(range)))
    const page = await rawRequest(served.socketPath, 'GET', '/v1/page?count=true')
    assert.equal(String(page.body), '{"items":[],"count":4,"scanned":4}')
    assert.deepEqual([counted.map(({ count }) => count), scans], [[4, 3, 3, 1, 1], 0])
  })

  it('respects the "limit", "delimiter" and "where" options', async () => {
    const options = [{ limit: 2 }, { delimiter: utf8('/') }, { where: ['f=v'] }]
    const counted = await Promise.all(options.map((one) => client().count(one)))
    assert.deepEqual(
      counted.map(({ count }) => count),
      [2, 2, 1],
    )
  })

  it('in a snapshot read ignores later writes', async () => {
    const view = await client().openView()
    await client().put(utf8('c'), value)
    assert.deepEqual([(await view.client.count()).count, (await client().count()).count], [4, 5])
    await view.close()
  })
})
