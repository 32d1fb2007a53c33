/** The largest atomic write reaches a peer by a pull, which that peer must stage until it is complete. */
import assert from 'node:assert/strict'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { describeEachMap } from '../../harness/each-map.ts'

const CHANGES = 10_000
/** Longer than the test's timeout, so that only a lack of memory can end the staging. */
const ORDER_WAIT_MS = 120_000

describeEachMap(
  'a write of 10,000 changes',
  (served) => {
    it('becomes visible on a peer atomically', async () => {
      const prefix = Buffer.from('k/')
      const value = Buffer.alloc(200, 'v')
      const puts = Array.from(
        { length: CHANGES },
        (_, i) => ({ op: 'put', key: Buffer.from(`k/${i}`), value }) as const,
      )
      await served.peer.map.write(puts)
      let visible = 0
      while (visible === 0) {
        await nextTurn()
        visible = served.map.scan({ prefix, limit: Infinity }).length
      }
      assert.equal(visible, CHANGES)
    })
  },
  { hasPeer: true, settings: () => ({ order: { wait: ORDER_WAIT_MS } }) },
)
