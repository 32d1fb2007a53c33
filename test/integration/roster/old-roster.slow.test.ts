/** A device joins a fleet whose roster has the history of years. */
import assert from 'node:assert/strict'
import { existsSync, statSync } from 'node:fs'
import path from 'node:path'
import { useFleet } from '../../harness/daemons.ts'
import { startRelay } from '../../harness/relay.ts'
import { Seeded } from '../../harness/seeded.ts'
import { replaceDevices } from '../../tools/campaigns/age/histories.ts'

const BREAKS_AFTER_BYTES = 60_000

describe('a join of a fleet whose roster has a long history', () => {
  const fleet = useFleet()

  it('is compressed, and resumes at the next start after an interruption', async () => {
    const hub = await fleet().embed({ settings: { init: true } })
    await hub.stop()
    await replaceDevices(hub.data, 200, new Seeded(1))
    await hub.start()
    const relay = await startRelay(fleet(), hub, BREAKS_AFTER_BYTES)
    const request = { name: 'fresh', leaf: true, addresses: [relay.address] }
    const { ticket } = await hub.client.invite(request)
    const device = await fleet().create({ isEmbedded: true, settings: { join: ticket } })
    const rosterBytes = statSync(path.join(hub.data, 'roster.json')).size
    let failures = 0
    while (
      !(await device.start().then(
        () => true,
        () => false,
      ))
    )
      assert.ok(++failures < rosterBytes / BREAKS_AFTER_BYTES, 'each attempt begins anew')
    assert.ok(failures > 0, 'no attempt broke off')
    const sent = relay
      .bytesOfConnections()
      .slice(0, failures + 1)
      .reduce((sum, bytes) => sum + bytes)
    assert.ok(sent < 0.75 * rosterBytes, `${sent} bytes for a roster of ${rosterBytes}`)
    assert.ok(!existsSync(path.join(device.data, 'joining.jsonl')))
  })
})
