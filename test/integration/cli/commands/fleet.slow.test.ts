/** What the commands for a daemon and its fleet print, for a pipe and with `--json`. */
import assert from 'node:assert/strict'
import { daemonWorld } from '../../../harness/control-worlds.ts'
import type { ControlWorld } from '../../../harness/control-worlds.ts'
import { printed, steady, typingAt } from '../../../harness/typing.ts'
import type { Typing } from '../../../harness/typing.ts'
import { until } from '../../../harness/waits.ts'

describe('fleet commands', () => {
  let world: ControlWorld
  let hearsay: Typing

  const json = async (line: string): Promise<unknown> =>
    JSON.parse(steady(printed(await hearsay(`${line} --json`))))

  async function refused(line: string, code: number, why: string): Promise<void> {
    const shown = await hearsay(line)
    assert.ok(shown.err.includes(why), `${line}: ${shown.err}`)
    assert.equal(shown.code, code, line)
  }

  beforeEach(async () => {
    world = await daemonWorld()
    hearsay = typingAt(world.socketPath)
    await until('the map is complete', () => world.daemon.completeness().state === 'complete')
  })
  afterEach(() => world.close())

  it('report that a standalone daemon has no peers', async () => {
    assert.equal(steady(printed(await hearsay('id'))), 'PEER\n')
    assert.deepEqual(await json('peers'), [])
    assert.match((await hearsay('peers')).err, /no peer is connected; "hearsay members" says who/)
    assert.match((await hearsay('peers --known')).err, /no daemon is known; "hearsay connect/)
    const asked = await hearsay('converged')
    assert.match(asked.out, /^no, as of .*\n {2}no peer is connected/)
    assert.match(asked.err, /NOT_CONVERGED/)
    assert.equal(asked.code, 1)
    assert.match((await hearsay('converged --json')).out, /^\{"converged":false,.*"reason":"alone"/)
    await refused('repair', 1, 'no peer is connected')
  })

  it('connect two daemons, and list them as peers and members', async () => {
    const { peerId } = await world.far.status()
    assert.equal(
      printed(await hearsay(`connect ${world.farAddress}`)),
      `connected to far (${peerId})\n`,
    )
    assert.deepEqual(await json(`connect ${world.farAddress}`), { peer: 'PEER' })
    const [header, far] = printed(await hearsay('peers')).split('\n')
    assert.match(header!, /^PEER +STATE/)
    assert.match(far!, /^far +/)
    assert.match(
      printed(await hearsay('peers --known')),
      /\nPEER|\n12D3KooW\w+ +connected +\/ip4\//,
    )
    const [known] = (await json('peers --known')) as { linked: boolean }[]
    assert.equal(known?.linked, true)

    const members = printed(await hearsay('members'))
    assert.match(members, /^far +connected +0 /m)
    assert.match(members, /^near +this daemon /m)
    assert.match(members, /^3 daemons, 1 missing\n {2}\S+: nothing listens there/m)
    const states = ((await json('members')) as { state: string }[]).map(({ state }) => state)
    assert.deepEqual(states, ['unreached', 'linked', 'self'])

    assert.equal(printed(await hearsay('put k v --wait 1')), '')
    assert.match(
      (await hearsay.onTerminal('put k v --wait 1')).err,
      /; saved by 1 other daemon, too/,
    )
    await refused('put k v --wait 2 --timeout 1ms', 5, 'TOO_FEW_PEERS')
    assert.match(
      printed(await hearsay('converged --timeout 30s')),
      /^yes: .* and 1 connected peer\n$/,
    )
    assert.match(
      printed(await hearsay('converged --fleet --timeout 30s')),
      /^yes: .* all 2 daemons/,
    )
    assert.match(printed(await hearsay('repair far')), /^far: equal, nothing to do/)
    const [receipt] = (await json('repair')) as { outcome: string }[]
    assert.equal(receipt?.outcome, 'equal')
    await refused('repair nobody', 1, 'no daemon is known by the name "nobody"')
  })

  it('manage the allow list', async () => {
    printed(await hearsay(`connect ${world.farAddress}`))
    const all = 'there is no allow list: every peer that has the network key may connect\n'
    assert.equal((await hearsay('allow list')).err, `hearsay: ${all}`)
    const outsider = '12D3KooWEG6WPEnFL4Mgu44Kw7rPg2Te3bmgFq6zGhkv8DJfr8CD'
    await refused(`allow add ${outsider}`, 1, '--force to disconnect them')
    assert.equal((await hearsay(`allow add ${outsider} --force`)).out, 'disconnected far\n')
    await hearsay('allow off')
    printed(await hearsay(`connect ${world.farAddress}`))
    const added = await hearsay('allow add far')
    assert.deepEqual([added.out, added.err], ['', 'hearsay: 1 peer may connect, and no others\n'])
    assert.match((await hearsay('allow list')).out, /^12D3KooW\w+ {2}far\n$/)
    const removed = await hearsay('allow remove far')
    assert.equal(removed.out, 'disconnected far\n')
    assert.equal(removed.err, 'hearsay: the allow list is empty: no peer may connect\n')
    await refused('allow remove nobody', 1, 'no daemon is known by the name "nobody"')
    assert.equal((await hearsay('allow off')).err, `hearsay: ${all}`)
    assert.deepEqual(await json('allow off'), {
      inForce: false,
      peers: [],
      removed: [],
      hungUp: [],
    })
  })

  it('forget departed members', async () => {
    printed(await hearsay(`connect ${world.farAddress}`))
    // A daemon that runs would dial again, and be known again.
    await world.far.stop()
    await until('far has left', () => world.daemon.peers().length === 0)
    await refused('remove --local nobody', 1, 'no daemon is known by the name "nobody"')
    assert.match((await hearsay('remove --away 7d')).err, /no daemon has been away for 7d/)
    assert.deepEqual(JSON.parse((await hearsay('remove --away 7d --json')).out), [])
    assert.equal(printed(await hearsay('remove --local far')), 'forgot far\n')
    await refused('remove --local far', 1, 'UNKNOWN_PEER')
  })

  it('require a signed member list (roster) for "remove --revoke", and leave the list unchanged without --revoke', async () => {
    await refused('remove --revoke far', 1, 'NO_ROSTER')
    printed(await hearsay(`connect ${world.farAddress}`))
    printed(await hearsay('fleet init'))
    assert.match((await hearsay('remove far')).err, /the roster is unchanged; .* --revoke/)
  })

  it('verify the store, and report that no deletions await approval', async () => {
    assert.match(printed(await hearsay('verify')), /^OK: \d+ records, /)
    const { damage } = (await json('verify')) as { damage: unknown[] }
    assert.deepEqual(damage, [])
    assert.equal(printed(await hearsay('removals')), 'no deletions are held back\n')
    assert.deepEqual(await json('removals'), { held: 0, keys: [] })
    assert.equal(printed(await hearsay('removals approve')), 'no deletions were held back\n')
    assert.deepEqual(await json('removals refuse'), { keys: 0 })
    await refused('network-key reload', 1, 'started without a network key')
  })
})
