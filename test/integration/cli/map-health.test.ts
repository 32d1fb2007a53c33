/** What operators see of leaves and named maps, with whole daemons. */
import assert from 'node:assert/strict'
import { mock } from 'node:test'
import { LASTING_MS } from '../../../src/api/map-health.ts'
import { evaluateChecks } from '../../../src/cli/health/checks.ts'
import { startWeb } from '../../../src/cli/web/server.ts'
import { MapHealthChecker } from '../../../src/daemon/maps/map-health-checker.ts'
import type { HostedMaps } from '../../../src/daemon/maps/hosted-maps.ts'
import { defaultConfig } from '../../../src/index.ts'
import type { Status } from '../../../src/index.ts'
import { utf8 } from '../../harness/control.ts'
import { freePort } from '../../harness/free-port.ts'
import { MapFleet, sees } from '../../harness/map-fleet.ts'
import { status as plain } from '../../harness/status-fixture.ts'
import { typingAt } from '../../harness/typing.ts'
import { until } from '../../harness/waits.ts'

describe('health reporting', () => {
  const fleet = new MapFleet()
  afterEach(() => fleet.end())
  const socketOf = (name: string): string => defaultConfig(fleet.path(name)).socket.path
  const at = (name: string, line: string) => typingAt(socketOf(name))(line)
  async function shows(name: string, line: string, code: number, text: RegExp): Promise<string> {
    const { out, err, code: actual } = await at(name, line)
    assert.match(out + err, text)
    assert.equal(actual, code, out + err)
    return out
  }

  it('fails the rehearsal of a backup that lacks maps of its roster', async () => {
    await fleet.found()
    await fleet.admin.createMap({ name: 'orders' })
    await fleet.admin.createMap({ name: 'prices' })
    const [whole, part] = [fleet.path('whole'), fleet.path('part')]
    await shows('hub', `backup ${whole} --with-secrets`, 0, /in 3 maps/)
    await shows('hub', `restore ${whole} --take-over --dry-run`, 0, /is whole/)
    await shows('hub', `--map orders backup ${part} --with-secrets`, 0, /in the map orders/)
    const lacks = /lacks 2 maps of its roster, default.* prices/
    assert.doesNotMatch(await shows('hub', `restore ${part} --take-over --dry-run`, 1, lacks), /./)
    await shows('hub', `restore ${part} --take-over --data ${fleet.path('new')}`, 0, lacks)
  })

  it('lists a read-only leaf node separately from peers, and includes it in `hearsay converged --leaves`', async () => {
    const hub = await fleet.found()
    const fields = Object.keys(await hub.status())
    assert.ok(!['map', 'maps', 'leaf', 'leaves'].some((field) => fields.includes(field)))
    assert.doesNotMatch(await hub.metrics(), /^hearsay_(maps|lea)/m)
    const shop = await fleet.join({ name: 'shop', leaf: true })
    await fleet.admin.grant({ pattern: 'shop', map: 'default', access: 'read' })
    await hub.put(utf8('price'), utf8('12'))
    await sees(shop, 'default', 'price', '12')
    await shows('hub', 'converged --leaves --timeout 20s', 0, /^yes.*\nconfirmed by 1 of 1 leaf\n$/)
    await shows('hub', 'status', 0, /leaves +1 listed, 1 connected[^]*default, 1 reader[^]*0 peers/)
    await shows('hub', 'fleet status', 0, /shop +leaf, connected/)
    await until('it is complete', () => shop.completeness().state === 'complete')
    await shows('shop', 'status', 0, /leaf of +hub at [^]*default \(reader\): complete\n/)
    await shows('shop', 'members', 0, /hub +connected .* 0\.\d+\./)
    await shows('shop', 'converged --leaves', 1, /ask a member/)

    await shop.stop()
    await until('it is gone', async () => (await hub.status()).leaves?.connected === 0)
    await shows(
      'hub',
      'converged --leaves',
      1,
      /^no.*\nconfirmed by 0 of 1 leaf.*\n +offline.*: shop\n/,
    )
    await shows('hub', 'converged --connected-leaves', 0, /^yes[^]*offline.*: shop\n/)
    await shows('hub', 'doctor', 0, /1 listed, 0 connected[^]*All is well/)
    await shows('hub', 'fleet status', 0, /shop +leaf, seen \S+ ago/)
    assert.match(await hub.metrics(), /^hearsay_leaves 1\n[^]*^hearsay_leaves_connected 0$/m)

    await fleet.admin.remove({ member: 'shop' })
    const again = await fleet.restart('shop')
    await until('it knows', async () => (await again.status()).roster?.wasRemoved === true)
    await shows('shop', 'doctor', 1, /!! +roster .*was removed/)
  })

  it('treats a leaf node that replicates only its own map as healthy, even while that node is offline', async () => {
    const hub = await fleet.found()
    const port = await freePort()
    const metrics = { listen: `/ip4/127.0.0.1/tcp/${port}` }
    const pump = await fleet.join({ name: 'pump', leaf: true, ownMap: true }, { metrics })
    const readyz = async () => (await fetch(`http://127.0.0.1:${port}/readyz`)).status
    await until(
      'it is complete',
      async () => (await pump.status()).completeness.state === 'complete',
    )
    const seen = [
      await shows('pump', 'status', 0, /All is well[^]*pump \(writer\): complete\n/),
      await shows('pump', 'doctor', 0, /ok +member +hub at/),
      await shows('pump', '--map own doctor', 0, /ok +completeness/),
    ]
    assert.doesNotMatch(seen.join(), /syncing|bootstrap|network key|hearsay remove/i)
    assert.match(await pump.metrics(), /^hearsay_syncing 0$/m)
    assert.equal(await readyz(), 503)
    await shows('hub', '--map pump peers', 0, /^pump /m)
    await shows('hub', '--map pump converged --leaves --timeout 20s', 0, /1 of 1 leaf/)

    await pump.stop()
    const isAway = async () =>
      (await hub.map('pump').waits.converged({ timeoutMs: 1 })).absentWriters
    await until(
      'it is away',
      async () =>
        (await hub.map('pump').status()).peers.length === 0 && (await isAway()) !== undefined,
    )
    await shows('hub', '--map pump converged', 0, /^yes.*\nnot checked: not connected: pump\n$/)
    await shows('hub', '--map pump converged --leaves', 1, /offline.*: pump\n/)
    await shows('hub', '--map pump doctor', 0, /All is well/)
    assert.equal((await fleet.client('hub', 'pump').status()).maps, undefined)

    await hub.stop()
    const socket = { ...defaultConfig(fleet.path('pump')).socket, map: 'own' }
    await (await fleet.restart('pump', { metrics, socket })).map('own').put(utf8('k'), utf8('1'))
    assert.equal(await readyz(), 200)
    await shows('pump', 'status', 0, /This leaf has no member[^]*map +pump, as a writer/)
    await shows('pump', 'leave', 5, /of the map pump may be/)
  })

  it('works per map: "hearsay doctor" names a full map, and the web UI gets the status of each map', async () => {
    const hub = await fleet.found()
    await fleet.admin.createMap({ name: 'small', bytesMax: 1024 * 1024 })
    const small = hub.map('small')
    await assert.rejects(
      async () => {
        for (let at = 0; ; at++) await small.put(utf8(`k${at}`), new Uint8Array(60_000))
      },
      { code: 'MEMORY_FULL' },
    )
    await until('it is seen', async () => (await hub.status()).maps?.problems.length === 1)
    await shows('hub', 'doctor', 1, /!! +maps full +Full, or nearly so: 1 map, small\./)
    await shows('hub', '--map small doctor', 1, /!! +memory .*a larger size/)
    assert.match(await hub.metrics(), /^hearsay_maps_with_problem\{problem="full"\} 1$/m)

    const web = await startWeb({ socketPath: socketOf('hub'), map: 'small' }, 0)
    try {
      const { origin, searchParams } = new URL(web.link)
      const ask = async (path: string, map?: string): Promise<unknown> => {
        const authorization = `Bearer ${searchParams.get('token')}`
        const headers = { authorization, ...(map && { 'hearsay-map': map }) }
        return (await fetch(origin + path, { headers })).json()
      }
      assert.deepEqual(await ask('/maps'), ['default', 'small'])
      assert.equal(((await ask('/v1/status')) as Status).map?.name, 'small')
      assert.equal(((await ask('/v1/status', 'default')) as Status).map?.name, 'default')
      assert.deepEqual(await ask('/rows', 'default'), { rows: [] })
      assert.match(JSON.stringify(await ask('/rows', 'other')), /NO_SUCH_MAP/)
    } finally {
      await web.close()
    }
  })

  it('counts the affected maps per problem, and reports an unsynced map only if it stays unsynced', () => {
    const mapOf = (name: string, isWell: boolean) => ({
      name,
      healthSnapshot: () => ({
        ...plain,
        completeness: { state: isWell ? 'complete' : 'syncing' },
        peers: [{ role: 'writer', behindMs: LASTING_MS }],
        map: { name, readers: { diverged: name === 'm7' ? [{}] : [] } },
      }),
    })
    const all = Array.from({ length: 1_000 }, (_, at) => mapOf(`m${at}`, at % 2 === 0))
    const failures = new Map([['bad', new Error('no disk')]])
    const survey = new MapHealthChecker({
      servedMaps: () => all,
      failures,
      unlistedNames: () => [],
    } as unknown as HostedMaps)
    const problemsOf = () =>
      evaluateChecks(
        {
          ...plain,
          maps: { ...survey.buildMapsStatus(0), openFiles: { needed: 5_000, limit: 1_024 } },
        },
        0,
      )
        .problems.slice(-4)
        .join('\n')
    assert.doesNotMatch(problemsOf(), /Not complete/)
    const later = performance.now() + LASTING_MS
    const clock = mock.method(performance, 'now', () => later)
    const text = problemsOf()
    clock.mock.restore()
    assert.match(
      text,
      /^Cannot be opened: 1 map, bad \(no disk\).*\nReaders have diverged: 1 map, m7\..*\nNot complete for minutes: 500 maps, m1, m3, m5, m7, m9 and 495 more.*\n.*open files/,
    )
  })

  it('flags a read-only replica that has diverged, and a member that has no room for another leaf', () => {
    const divergence = { since: 0, changesAhead: 2, itemsMissing: 1 }
    const reader: Status = {
      ...plain,
      leaf: {},
      map: { name: 'default', role: 'reader', divergence },
    }
    assert.match(evaluateChecks(reader, 0).problems.join(), /"hearsay map resync default"/)
    const leaves = { listed: 3, connected: 2, connectedMax: 2, olderMembers: [] }
    assert.match(evaluateChecks({ ...plain, leaves }, 0).problems.join(), /connections\.leaves/)
  })
})
