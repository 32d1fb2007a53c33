/** Range reconciliation between members whose clocks differ. */
import assert from 'node:assert/strict'
import { decodeLinkMessage } from '../../../../src/core/wire/link.ts'
import { SETTINGS } from '../../../harness/fleet-options.ts'
import { FIXED_PREFIX } from '../../../harness/redis-model.ts'
import { HOUR_MS, ExpiryFixture } from '../expiry/world.ts'

const MINUTE_MS = 60_000

describe('range reconciliation', () => {
  for (const fast of [0, 1]) {
    it(`removes a deleted item that has expired by the fast clock of node ${fast}, before that says "kept" (O9)`, () => {
      const world = new ExpiryFixture(2)
      const { fleet, nodes } = world
      const [ahead, writer] = [nodes[fast]!, nodes[1 - fast]!]
      world.do(writer, `SET ${FIXED_PREFIX}1 1 PXAT ${fleet.now(writer).wall + HOUR_MS}`)
      fleet.pass(1_000)
      fleet.split([ahead])
      ahead.wallAhead = 2 * HOUR_MS
      world.do(writer, `DEL ${FIXED_PREFIX}1`, 'SET revoked 1')
      fleet.restartWithoutLogs(writer)
      fleet.network.heal()
      const { replica } = ahead.live
      const hasCaughtUp = (): boolean =>
        replica.context.includes(writer.live.replica.context) &&
        replica.watermarks.isOrderGuaranteed
      assert.ok(fleet.until(hasCaughtUp, MINUTE_MS))
      assert.equal(replica.size, 1)
    })
  }

  for (const skew of [3_000, 5 * MINUTE_MS])
    it(`removes a deleted item that has only just expired, which the peer cannot have purged (R12, skew ${skew} ms)`, () => {
      const world = new ExpiryFixture(2, { expiry: { skew } })
      const { fleet, nodes } = world
      const [writer, slow] = nodes
      const expiry = fleet.now(writer).wall + HOUR_MS
      world.do(writer, `SET ${FIXED_PREFIX}1 1 PXAT ${expiry}`)
      fleet.pass(1_000)
      fleet.split([slow])
      slow.wallAhead = -skew
      world.do(writer, `DEL ${FIXED_PREFIX}1`, 'SET revoked 1')
      fleet.restartWithoutLogs(writer)
      fleet.pass(expiry - fleet.now(writer).wall)
      fleet.network.heal()
      const { replica } = slow.live
      assert.ok(fleet.until(() => replica.context.includes(writer.live.replica.context), skew / 2))
      fleet.pass(100)
      assert.equal(replica.size, 1)
    })

  it('does not say "kept" while it shows an item that has expired by the peer\'s fast clock, and was deleted (O9)', () => {
    const world = new ExpiryFixture(2)
    const { fleet, nodes } = world
    const [writer, holder] = nodes
    world.do(writer, `SET ${FIXED_PREFIX}1 1 PXAT ${fleet.now(writer).wall + HOUR_MS}`)
    fleet.pass(1_000)
    fleet.split([holder])
    world.do(writer, `DEL ${FIXED_PREFIX}1`, 'SET revoked 1')
    writer.wallAhead = 2 * HOUR_MS
    fleet.restartWithoutLogs(writer)
    fleet.network.heal()
    fleet.pass(MINUTE_MS)
    const { replica } = holder.live
    assert.equal(world.shows(holder, 'revoked'), '1')
    assert.deepEqual([replica.size, replica.watermarks.isOrderGuaranteed], [2, false])
  })

  it('asks about items that have expired only at the peer once a minute', () => {
    const world = new ExpiryFixture(2)
    const { fleet, nodes } = world
    const [right, slow] = nodes
    Object.assign(fleet.settings.repair, SETTINGS.repair)
    slow.wallAhead = -HOUR_MS
    world.do(right, `SET ${FIXED_PREFIX}1 1 PXAT ${fleet.now(right).wall + 5_000}`)
    fleet.pass(15 * MINUTE_MS)
    assert.deepEqual(world.held(), [0, 1])
    let requests = 0
    fleet.observers.push({
      after: (node, event) => {
        const message = event.type === 'message' && node === right && decodeLinkMessage(event.bytes)
        if (typeof message === 'object' && message.type === 'resolve') requests++
      },
    })
    fleet.pass(10 * MINUTE_MS)
    assert.ok(requests <= 10, `${requests} requests`)
  })
})
