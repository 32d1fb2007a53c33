/** A daemon that is restored, removed or cloned says so, and gets back into its fleet with its writes. */
import assert from 'node:assert/strict'
import { cpSync, rmSync, writeFileSync } from 'node:fs'
import pino from 'pino'
import { run } from '../../../src/cli/run.ts'
import { formatNetworkKey, newNetworkKey } from '../../../src/config/key-file.ts'
import { defaultConfig } from '../../../src/index.ts'
import type { Daemon, HearsayError, InviteRequest } from '../../../src/index.ts'
import { bytes, until } from '../../harness/daemons.ts'
import { MapFleet, sees, textOf } from '../../harness/map-fleet.ts'
import { shownBy, typingAt } from '../../harness/typing.ts'

const PUMP = { name: 'pump', leaf: true, ownMap: true }
const LOOPBACK = { listen: ['/ip4/127.0.0.1/tcp/0'] }

describe('recovery:', () => {
  const fleet = new MapFleet()
  afterEach(() => fleet.end())
  const at = (name: string) => typingAt(defaultConfig(fleet.path(name)).socket.path)
  const ticketFor = async (request: InviteRequest) => (await fleet.admin.invite(request)).ticket
  const copy = (from: string, to: string): void =>
    cpSync(fleet.path(from), fleet.path(to), { recursive: true })

  describe('a member that is restored from a backup', () => {
    const keyed = () => ({ ...LOOPBACK, networkKey: fleet.path('fleet.key') })
    const start = () => fleet.restart('a', { ...keyed(), first: true })

    async function restore({ hasFleet = true, keys = 1 } = {}): Promise<void> {
      writeFileSync(fleet.path('fleet.key'), formatNetworkKey(newNetworkKey()), { mode: 0o600 })
      const a = await start()
      const bootstrap = (await a.status()).addresses
      if (hasFleet) await fleet.restart('b', { ...keyed(), bootstrap })
      await until('the link', () => a.peers().length === (hasFleet ? 1 : 0))
      if (keys > 0) await a.put(bytes('token'), bytes('valid'))
      await until('the comparison', async () => (await at('a')('converged')).code === 0)
      assert.equal((await at('a')(['backup', fleet.path('monday')])).code, 0)
      await fleet.stop()
      rmSync(fleet.path('a'), { recursive: true })
      const restoring = () => run(['restore', fleet.path('monday'), '--data', fleet.path('a')])
      assert.equal((await shownBy(restoring)).code, 0)
    }

    async function assertCutOff(daemon: Daemon): Promise<void> {
      await until('the search', () => daemon.completeness().state !== 'syncing')
      assert.equal(daemon.completeness().state, 'complete-as-of')
      assert.equal((await at('a')('ready')).code, 0)
      assert.equal((await at('a')('get token --max-staleness 0')).code, 5)
      assert.equal((await at('a')('converged --fleet')).code, 1)
      const { out } = await at('a')('doctor')
      assert.match(out, /backup of a fleet[^]*remove --away 0s/)
      assert.doesNotMatch((await at('a')('status')).out, /All is well/)
    }

    for (const keys of [1, 0]) {
      it(`reports an unconfirmed copy, also after a restart, until the operator removes the absent members; with ${keys} keys`, async () => {
        await restore({ keys })
        await (await start()).stop()
        const a = await start()
        await assertCutOff(a)
        await at('a')('remove --away 1h')
        await assertCutOff(a)
        assert.match((await at('a')('remove --away 0s')).out, /restored backup/)
        assert.equal(a.completeness().state, 'complete')
        assert.equal((await at('a')('converged --fleet')).code, 0)
        await a.stop()
        assert.equal((await start()).completeness().state, 'complete')
      })
    }

    it('counts as converged once it has met another member', async () => {
      await restore()
      const a = await start()
      await fleet.restart('b', { ...keyed(), bootstrap: (await a.status()).addresses })
      await until('the link', async () => (await at('a')('converged')).code === 0)
      assert.equal((await a.status()).members?.unknown, undefined)
    })

    it('is complete at once if the backup is from a daemon that never had a peer', async () => {
      await restore({ hasFleet: false })
      assert.equal((await start()).completeness().state, 'complete')
      assert.equal((await at('a')('get token --max-staleness 0')).out.trim(), 'valid')
    })
  })

  it('a member waits for a writing leaf that has typed "leave", because it may write offline', async () => {
    const hub = await fleet.found(LOOPBACK)
    const pump = await fleet.join(PUMP)
    await pump.map('own').put(bytes('k'), bytes('1'))
    await sees(hub, 'pump', 'k', '1')
    assert.equal((await at('pump')('leave')).code, 0)
    await pump.stop()
    const read = () => at('hub')('--map pump get k --max-staleness 0')
    await until('the refusal', async () => /remove --revoke/.test((await read()).err))
    await fleet.admin.remove({ member: 'pump' })
    await until('a fresh read', async () => (await read()).code === 0)
  })

  for (const [request, map] of [
    [PUMP, 'pump'],
    [{ name: 'pump' }, 'default'],
  ] as const) {
    describe(`a removed ${map === 'pump' ? 'leaf' : 'member'}`, () => {
      const type = (line: string) => at('pump')(`--map ${map} ${line}`)

      async function join(): Promise<Daemon> {
        await fleet.found(LOOPBACK)
        const pump = await fleet.join(request, LOOPBACK)
        await pump.map(map).put(bytes('early'), bytes('1'))
        await sees(fleet.hub, map, 'early', '1')
        return pump
      }

      it('is not ready and warns, also after a restart, and returns with its writes', async () => {
        const pump = await join()
        await fleet.admin.remove({ member: 'pump' })
        await until('the news', () => pump.membership.roster!.wasRemoved)
        await pump.stop()
        const again = await fleet.restart('pump', LOOPBACK)
        assert.equal(again.membership.roster!.wasRemoved, true)
        const [ready, put] = [await type('ready --timeout forever'), await type('put late 2')]
        assert.deepEqual([ready.code, put.code], [1, 0])
        for (const { err } of [ready, put]) assert.match(err, /removed from the fleet.*--join/)
        assert.doesNotMatch((await type('get late')).err, /removed/)
        await again.stop()

        const other = await ticketFor({ name: 'other', leaf: map !== 'pump' })
        await assert.rejects(fleet.restart('pump', { ...LOOPBACK, join: other }), /keep this one/)
        const settings = { ...LOOPBACK, join: await ticketFor(request) }
        const back = await fleet.restart('pump', settings)
        assert.notEqual(back.peerId, pump.peerId)
        await sees(fleet.hub, map, 'late', '2')
        assert.deepEqual(await type('put later 3 --wait 1'), { code: 0, out: '', err: '' })
        await back.stop()
        assert.equal((await fleet.restart('pump', settings)).peerId, back.peerId)
        assert.equal((await type('ready')).code, 0)
      })

      it('returns with its writes if it was offline since before its removal', async () => {
        await (await join()).stop()
        await fleet.admin.remove({ member: 'pump' })
        const back = await fleet.restart('pump', { ...LOOPBACK, join: await ticketFor(request) })
        assert.equal(textOf(back.map(map), 'early'), '1')
        assert.equal((await type('put late 2 --wait 1')).code, 0)
      })
    })
  }

  describe('a clone of a leaf', () => {
    /** Returns the original, when the clone has been stopped with a write that nobody else has. */
    async function clone(): Promise<Daemon> {
      const hub = await fleet.found(LOOPBACK)
      await (await fleet.join(PUMP)).stop()
      copy('pump', 'clone')
      const { addresses } = await hub.status()
      await hub.stop()
      const pump = await fleet.restart('pump')
      let onFatal!: (error: HearsayError) => void
      const stopped = new Promise<HearsayError>((resolve) => (onFatal = resolve))
      const connections = { ...defaultConfig('').connections, dialBackoffMax: 1_000 }
      const log = pino({ level: 'silent' })
      const twin = await fleet.start('clone', { connections }, { log, onFatal })
      await twin.map('own').put(bytes('unsent'), bytes('1'))
      await twin.stop()
      const listen = addresses.map((one) => one.replace(/\/p2p\/.*/, ''))
      fleet.hub = await fleet.restart('hub', { listen, networkKey: fleet.path('fleet.key') })
      fleet.admin = fleet.hub.membership.roster!
      await until('the original', () => fleet.hub.leaves().connected === 1)
      const error = await fleet.start('clone', { connections }, { log, onFatal }).then(
        () => stopped,
        (failure: HearsayError) => failure,
      )
      assert.equal(error.code, 'DUPLICATE_IDENTITY')
      return pump
    }

    it('stays stopped while the original is away, until its marker is deleted', async () => {
      await (await clone()).stop()
      await assert.rejects(fleet.restart('clone'), { code: 'STOPPED_AS_DUPLICATE' })
      rmSync(fleet.path('clone', 'duplicate'))
      await fleet.restart('clone')
      await sees(fleet.hub, 'pump', 'unsent', '1')
    })

    it('joins under another name, reports its former map in doctor, and delivers the unsent writes once granted that map', async () => {
      const pump = await clone()
      const twin = await fleet.restart('clone', {
        join: await ticketFor({ ...PUMP, name: 'twin' }),
      })
      assert.notEqual(twin.peerId, pump.peerId)
      assert.match((await at('clone')('doctor')).out, /not served[^]*1 map, pump/)
      assert.equal((await at('hub')('fleet grant twin --write pump')).code, 0)
      await sees(fleet.hub, 'pump', 'unsent', '1')
    })
  })

  it('a member that joins another roster keeps its named maps on disk, and doctor lists them', async () => {
    const hub = await fleet.found(LOOPBACK)
    const keyed = { ...LOOPBACK, networkKey: fleet.path('fleet.key') }
    const second = await fleet.restart('second', keyed)
    await second.membership.roster!.init()
    await second.membership.roster!.createMap({ name: 'orders' })
    await second.map('orders').put(bytes('o/1'), bytes('paid'))
    await second.stop()
    await fleet.restart('second', { ...keyed, join: await ticketFor({ name: 'second' }) })
    assert.match((await at('second')('--map orders get o/1')).err, /is on this disk/)
    assert.match((await at('second')('doctor')).out, /not served[^]*orders[^]*map create/)
    await until('the map', () => fleet.admin.createMap({ name: 'orders' }))
    await sees(hub, 'orders', 'o/1', 'paid')
    await until('no note', async () => !(await at('second')('doctor')).out.includes('not served'))
  })
})
