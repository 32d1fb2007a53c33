/** Running daemons that lose their admin key, or the machine that has it. */
import assert from 'node:assert/strict'
import { copyFileSync, renameSync, rmSync } from 'node:fs'
import { Home } from '../../harness/cli.ts'
import { bytes } from '../../harness/daemons.ts'
import { until } from '../../harness/waits.ts'
import { arrives, BEHIND_NAT, names, rosterOf, useRosterCluster } from './roster-cluster.ts'

describe('a cluster with a signed member list', () => {
  const { daemons, ports, warnings, start, found, add } = useRosterCluster()

  it('keeps replicating while the admin signing key is unavailable, and while that key is being replaced', async () => {
    const a = await found()
    const { ticket } = await rosterOf(a).invite({ name: 'b' })
    let b = await start('b', { join: ticket })
    let c = await add(a, 'c')
    await until('b and c to have all receipts', () =>
      [b, c].every(
        (one) =>
          rosterOf(one)
            .view()!
            .members.filter(({ joined }) => joined).length === 3,
      ),
    )
    const early = await rosterOf(a).invite({ name: 'early' })
    renameSync(daemons.path('a', 'admin.key'), daemons.path('safe'))
    await assert.rejects(rosterOf(a).invite({ name: 'd' }), { code: 'NO_ADMIN_KEY' })
    await assert.rejects(start('early', { join: early.ticket }), /only the admin key/)
    await daemons.stop()
    for (const name of ['b', 'c']) rmSync(daemons.path(name, 'peers.json'))
    b = await start('b', { join: ticket })
    c = await start('c')
    await b.put(bytes('without a'), bytes('1'))
    await arrives(c, 'without a')

    copyFileSync(daemons.path('safe'), daemons.path('b', 'admin.key'))
    const ofOldKey = await rosterOf(b).invite({ name: 'd' })
    const { admin } = await rosterOf(b).init({ newKey: true })
    const foreign = { code: 'TICKET_REFUSED', message: /another fleet, to an earlier roster/ }
    await assert.rejects(start('d', { join: ofOldKey.ticket }), foreign)
    await c.stop()
    c = await start('c')
    await b.put(bytes('between two keys'), bytes('1'))
    await arrives(c, 'between two keys')
    assert.notEqual(rosterOf(c).view()!.admin, admin)
    await c.stop()
    c = await add(b, 'c')
    assert.deepEqual([rosterOf(c).view()!.admin, names(c)], [admin, ['a', 'b', 'c']])
    await b.stop()
    // Its setting still names the ticket of the old key.
    assert.equal(rosterOf(await start('b', { join: ticket })).view()!.admin, admin)
  })

  it('no longer treats the holder of a replaced admin key as an admin', async () => {
    const a = await found()
    const b = await add(a, 'b')
    await rosterOf(b).init({ newKey: true })
    await a.stop()
    const isAdmin = [await add(b, 'a'), b].map((one) => rosterOf(one).view()!.isAdmin)
    assert.deepEqual(isAdmin, [false, true])
  })

  describe('survives replacing its only reachable server:', () => {
    /** The device knows the admin machine only at an address where it no longer listens. */
    async function withDeadHub() {
      const admin = await found('admin')
      const hub = await add(admin, 'hub')
      copyFileSync(daemons.path('admin', 'admin.key'), daemons.path('hub', 'admin.key'))
      await until('the hub to be complete', () => hub.completeness().state === 'complete')
      await admin.stop()
      ports.delete('admin')
      const device = await add(hub, 'device', BEHIND_NAT)
      await until('the device to be complete', () => device.completeness().state === 'complete')
      await hub.stop()
      rmSync(daemons.path('hub'), { recursive: true })
      const replace = async (): Promise<void> => {
        const back = await start('admin')
        await rosterOf(back).remove({ member: 'hub', timeoutMs: 0 })
        await (await add(back, 'hub')).put(bytes('after'), bytes('1'))
      }
      return { device, old: hub.peerId, replace }
    }

    it('a member behind NAT reconnects after the outage', async () => {
      const { device, replace } = await withDeadHub()
      await until('the log', () => /nothing listens.*no member is reached/.test(warnings.join()))
      await replace()
      await arrives(device, 'after')
    })

    it('a member reconnects through the address in its join ticket', async () => {
      const { device, old, replace } = await withDeadHub()
      device.membership.forget(old, { fleet: true })
      await device.stop()
      await replace()
      await arrives(await start('device', BEHIND_NAT), 'after')
    })
  })

  for (const kept of [
    ['admin.key', 'network.key', 'roster.json'],
    ['admin.key', 'network.key'],
  ]) {
    it(`survives the loss of its only hub, given a data backup plus ${kept.join(' and ')} (F9)`, async () => {
      const home = new Home()
      const old = await found('hub')
      const [early, x] = [await add(old, 'early', BEHIND_NAT), await add(old, 'x', BEHIND_NAT)]
      await rosterOf(old).remove({ member: 'x', timeoutMs: 60_000 })
      await x.stop()
      await old.put(bytes('saved'), bytes('1'))
      const socket = ['--socket', daemons.path('hub', 'hearsay.sock')]
      try {
        await home.ok(...socket, 'backup', home.path('backup'))
        for (const name of kept) copyFileSync(daemons.path('hub', name), home.path(name))
        const late = await add(old, 'late', BEHIND_NAT)
        await until('late to be complete', () => late.completeness().state === 'complete')
        await Promise.all([old.stop(), early.stop()])
        rmSync(daemons.path('hub'), { recursive: true })
        await late.put(bytes('meanwhile'), bytes('1'))

        await home.ok('restore', home.path('backup'), '--data', daemons.path('hub'))
        for (const name of kept) copyFileSync(home.path(name), daemons.path('hub', name))
        const networkKey = daemons.path('hub', 'network.key')
        const closed = await start('hub', { networkKey, listen: ['127.0.0.1:0'] })
        assert.match(await home.ok(...socket, 'fleet', 'init'), /was there already, and is kept/)
        await closed.stop()
        const hub = await start('hub')

        // The new hub has never heard of this one, nor this one of it.
        await arrives(hub, 'meanwhile')
        await arrives(await start('early', BEHIND_NAT), 'meanwhile')
        await home.ok(...socket, 'remove', '--revoke', old.peerId, '--timeout', '60s')
        assert.deepEqual(names(hub), ['early', 'hub', 'late'])
        await hub.waits.freshen({ staleMs: 0, timeoutMs: 60_000 })
        await arrives(await add(hub, 'new'), 'saved')
        warnings.length = 0
        await start('x', BEHIND_NAT)
        await until('x to be refused', () => warnings.join().includes('REMOVED_FROM_FLEET'))
      } finally {
        await home.close()
      }
    })
  }
})
