/** `lease()` for a thousand keys at once. */
import assert from 'node:assert/strict'

import { connect } from '../../../src/client/index.ts'
import { REQUESTS_MAX } from '../../../src/control/format/limits.ts'
import { describeOneMap } from '../../harness/each-map.ts'
import { until } from '../../harness/waits.ts'

describeOneMap('lease() of the Node client', (served) => {
  it("acquires leases on more keys at once than the daemon's limit of concurrent requests", async () => {
    const map = await connect({ socket: served.socketPath, retryTimeoutMs: 0 })
    const keys = Array.from({ length: 2 * REQUESTS_MAX }, (_, i) => `many/${i}`)
    const all = await Promise.all(keys.map((key) => map.lease(key, 'v', { ttlMs: 600_000 })))
    const held = all.filter((one) => one.held).length
    await Promise.all(all.map((one) => one.release()))
    assert.equal(held, keys.length)
    await until('all to be deleted', async () => (await map.list('many/').next()).done === true)
  })
})
