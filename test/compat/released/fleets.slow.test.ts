/** This release runs the fleets that earlier ones have left: see `fleets.ts`. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { bytes, clockMovedBy, until, useFleet } from '../../harness/daemons.ts'
import type { DaemonOptions, TestDaemon } from '../../harness/daemons.ts'
import { InProcessHome } from '../../harness/in-process.ts'
import { exportsOf, fleetPath, hasValuesOf, recordedFleet } from './fleets.ts'
import type { Exports, RecordedDaemon } from './fleets.ts'
import { isAtLeast, VERSIONS } from './releases.ts'
import { unpack, withoutWriter } from './stored.ts'

const HOUR_MS = 3_600_000

for (const version of VERSIONS.filter((one) => isAtLeast(one, '0.3.0'))) {
  describe(`the fleet of release ${version}`, () => {
    const fleet = useFleet()
    const { recordedAt, daemons, tickets, hasValuesOnDisk } = recordedFleet(version)
    const ofHub = daemons[0]!
    const maps = Object.keys(ofHub.exports)

    /** Its clock shows an hour after the recording, so that the tickets are valid on any day. */
    function create(options: DaemonOptions): Promise<TestDaemon> {
      const clock = path.join(fleet().dir, 'clock')
      if (fleet().daemons.length === 0)
        writeFileSync(clock, String(recordedAt + HOUR_MS - Date.now()))
      return fleet().create({ ...options, wrap: clockMovedBy(clock) })
    }

    /** Starts it while no other daemon runs, so that it can have only what its own disk has. */
    async function openAlone({ name, peerId, port, exports }: RecordedDaemon): Promise<TestDaemon> {
      const daemon = await create({ name, port })
      unpack(fleetPath(version, name), daemon.data)
      await daemon.start()
      assert.equal(daemon.peerId, peerId)
      const held = await until('its maps', () => exportsOf(daemon, maps))
      for (const map of maps) {
        assert.equal(withoutWriter(held[map]!), withoutWriter(exports[map]!))
        const { store, memory } = await daemon.client.map(map).status()
        assert.equal(store.loss, undefined)
        if (hasValuesOnDisk && name === 'hub') assert.ok(memory.valuesOnDisk!.bytes > 0, map)
      }
      await daemon.stop()
      return daemon
    }

    const untilItHolds = (daemon: TestDaemon, expected: Exports): Promise<unknown> =>
      until(`${daemon.name} to hold every write`, async () =>
        hasValuesOf(await exportsOf(daemon, Object.keys(expected)), expected),
      )

    it('opens whole, takes the backlog of its leaf, honours its tickets, and obeys its admin key', async () => {
      const opened: TestDaemon[] = []
      for (const one of daemons) opened.push(await openAlone(one))
      const [hub, member] = opened as [TestDaemon, TestDaemon]
      assert.equal(hub.logged('loaded from its image').length, hasValuesOnDisk ? maps.length : 0)

      await Promise.all(opened.map((one) => one.start()))
      const latest = daemons.at(-1)!.exports
      for (const one of opened) await untilItHolds(one, latest)

      for (const [name, join] of Object.entries(tickets)) {
        const device = await (await create({ name, settings: { join } })).start()
        const { leaf: _ofAnother, ...shared } = latest
        await untilItHolds(device, shared)
        await device.kill()
      }

      await hub.client.createMap({ name: 'later' })
      await until('the member to have the new map', () =>
        member.client.map('later').put(bytes('key'), bytes('value')),
      )
    })

    it('is restored from its backup, with every map', async () => {
      const backup = path.join(fleet().dir, 'backup')
      unpack(fleetPath(version, 'backup'), backup)
      const keys = path.join(fleet().dir, 'keys')
      unpack(fleetPath(version, 'hub'), keys)
      // An earlier backup has neither the roster nor the keys, so the restored daemon founds the fleet again.
      const hasRoster = isAtLeast(version, '0.7.0')
      const settings = { networkKey: path.join(keys, 'network.key'), first: true }
      const hub = await create({ name: 'hub', port: ofHub.port, ...(!hasRoster && { settings }) })
      const home = new InProcessHome()
      fleet().onClose(() => home.close())
      await home.ok('restore', backup, '--data', hub.data, ...(hasRoster ? ['--take-over'] : []))
      await hub.start()
      if (!hasRoster) await hub.client.initRoster()
      await untilItHolds(hub, ofHub.exports)
      const names = (await hub.client.roster()).members.map(({ name }) => name)
      assert.equal(names.includes('member'), hasRoster)
    })
  })
}
