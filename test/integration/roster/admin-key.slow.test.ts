/** The admin key of running daemons changes, and a hub is restored, by the commands that an operator types. */
import assert from 'node:assert/strict'
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { mock } from 'node:test'
import { run } from '../../../src/cli/run.ts'
import { defaultConfig } from '../../../src/index.ts'
import type { Daemon } from '../../../src/index.ts'
import { RosterFiles } from '../../../src/roster/files/files.ts'
import { bytes, freePort, until } from '../../harness/daemons.ts'
import { MapFleet, sees } from '../../harness/map-fleet.ts'
import { shownBy, typingAt } from '../../harness/typing.ts'

const leaf = (name: string) => ({ name, leaf: true, ownMap: true })
const anyPort = async () => ({ listen: [`/ip4/127.0.0.1/tcp/${await freePort()}`] })
const rosterOf = (daemon: Daemon) => daemon.membership.roster!
const keyOf = (daemon: Daemon): string => rosterOf(daemon).view()!.admin

describe('the admin key:', () => {
  const fleet = new MapFleet()
  let hub: Daemon
  let atHub: { listen: string[] }
  beforeEach(async () => void (hub = await fleet.found((atHub = await anyPort()))))
  afterEach(() => fleet.end())

  const type = (name: string, line: string) =>
    typingAt(defaultConfig(fleet.path(name)).socket.path)(line)
  const succeeds = async (name: string, line: string): Promise<string> => {
    const { code, out, err } = await type(name, line)
    assert.equal(code, 0, err)
    return out
  }
  const says = (name: string, line: string, text: RegExp) =>
    until(`"${line}" to say ${String(text)}`, async () => text.test((await type(name, line)).out))
  const agree = (...all: Daemon[]) => until('one key', () => new Set(all.map(keyOf)).size === 1)
  const knowsTicket = (daemon: Daemon, name: string) =>
    until(`the ticket of ${name}`, () =>
      rosterOf(daemon)
        .view()!
        .invited.some((one) => one.name === name),
    )
  const restartHub = async (): Promise<void> => {
    hub = await fleet.restart('hub', { ...atHub, networkKey: fleet.path('fleet.key') })
    fleet.admin = rosterOf(hub)
  }
  const shareKey = (name: string): void =>
    copyFileSync(fleet.path('hub', 'admin.key'), fleet.path(name, 'admin.key'))
  const restore = (flags = '--take-over') =>
    shownBy(() =>
      run(['restore', fleet.path('monday'), '--data', fleet.path('new'), ...flags.split(' ')]),
    )

  it('two planned changes reach the machines that were offline, and keep the ticket of a factory image', async () => {
    const atSecond = await anyPort()
    const pump = await fleet.join(leaf('pump'))
    const second = await fleet.join({ name: 'second' }, atSecond)
    const { ticket } = await fleet.admin.invite({ ...leaf('batch'), uses: 2 })
    await Promise.all([second.stop(), pump.stop()])
    const first = keyOf(hub)
    const asked = await type('hub', 'fleet rotate-key')
    assert.match(asked.out, /2 members: hub, second\n.*1 leaf: pump\n.*1 open ticket: batch/)
    assert.deepEqual([asked.code, /--yes/.test(asked.err), keyOf(hub)], [2, true, first])
    for (const _ of [1, 2]) await succeeds('hub', 'fleet rotate-key --yes')
    assert.match(
      await succeeds('hub', 'fleet status'),
      /second +obeys an old admin key[^]*pump .*obeys an old admin key/,
    )
    assert.match(
      await succeeds('hub', 'leaves --problems'),
      /pump: it still obeys an old admin key/,
    )
    assert.match((await type('hub', 'doctor')).out, /pump: it still obeys[^]*obeyed by second/)

    const back = await fleet.restart('pump')
    await back.map('own').put(bytes('k'), bytes('1'))
    await sees(hub, 'pump', 'k', '1')
    const device = await fleet.restart('device', { join: ticket })
    await agree(hub, back, device, await fleet.restart('second', atSecond))
    await says('hub', 'fleet status', /on this machine\n$/)
    await device.stop()
    assert.equal(keyOf(await fleet.restart('device', { join: ticket })), keyOf(hub))
    assert.notEqual(keyOf(hub), first)
  })

  it('the recovery key locks out a thief who has invited a machine and changed the key', async () => {
    const file = fleet.path('recovery.key')
    assert.match((await type('hub', 'doctor')).out, /fleet recovery-key FILE/)
    await succeeds('hub', `fleet recovery-key ${file}`)
    assert.match((await type('hub', `fleet recovery-key ${file}2`)).err, /nothing can replace/)
    assert.equal(existsSync(`${file}2`), false)
    const pump = await fleet.join(leaf('pump'))
    const stolen = await fleet.join({ name: 'stolen' }, await anyPort())
    shareKey('stolen')
    const open = await fleet.admin.invite({ name: 'open' })
    await knowsTicket(stolen, 'open')
    const since = new Date().toISOString()
    const { ticket } = await rosterOf(stolen).invite({ name: 'thief' })
    const thief = await fleet.restart('thief', { ...(await anyPort()), join: ticket })
    await rosterOf(stolen).changeKey()
    await says('hub', 'doctor', /admin key was changed on another machine/)
    assert.match((await type('hub', 'fleet invite x')).err, /changed on another machine/)
    await agree(stolen, hub, pump, thief)
    await hub.stop()
    await restartHub()

    const wrong = await type(
      'hub',
      `fleet rotate-key --yes --recovery-key ${fleet.path('hub', 'admin.key')}`,
    )
    assert.match(wrong.err, /not the recovery key of this fleet/)
    const out = await succeeds(
      'hub',
      `fleet rotate-key --yes --recovery-key ${file} --without-since ${since} --without stolen`,
    )
    assert.match(out, /leaves out\n +2 members: stolen, thief\n +1 open ticket: open/)
    await agree(hub, pump)
    await until('both to be out', () => rosterOf(thief).wasRemoved && rosterOf(stolen).wasRemoved)
    await pump.map('own').put(bytes('k'), bytes('1'))
    await sees(hub, 'pump', 'k', '1')
    assert.deepEqual(hub.peers(), [])
    await assert.rejects(fleet.restart('late', { join: open.ticket }), { code: 'TICKET_REFUSED' })
  })

  it('rival changes converge and are reported by doctor, and a member that knew of a removal keeps refusing that machine', async () => {
    const atSecond = await anyPort()
    const pump = await fleet.join(leaf('pump'))
    let second = await fleet.join({ name: 'second' }, atSecond)
    shareKey('second')
    // The leaf can dial only a member whose receipt, with its addresses, it has.
    await until('the receipt of second on the leaf', () =>
      rosterOf(pump)
        .view()!
        .members.some(({ name, joined }) => name === 'second' && joined),
    )
    await Promise.all([hub.stop(), pump.stop()])
    await rosterOf(second).remove({ member: 'pump', timeoutMs: 0 })
    await rosterOf(second).changeKey()
    await second.stop()
    await restartHub()
    for (const _ of [1, 2]) await fleet.admin.changeKey()
    second = await fleet.restart('second', atSecond)
    await agree(hub, second)
    await says('hub', 'doctor', /removal\s+of\s+pump\s+\(says\s+second\)[^]*two\s+rival\s+changes/)
    await hub.stop()
    await fleet.restart('pump')
    await until('a refusal', async () =>
      /peers_turned_away_total [1-9]/.test(await succeeds('second', 'metrics')),
    )
    assert.equal(second.leaves().connected, 0)
    await restartHub()
    await fleet.admin.remove({ member: 'pump' })
    await fleet.admin.changeKey()
    await agree(hub, second)
    await says('hub', 'fleet status', /on this machine\n$/)
    assert.equal(fleet.admin.view()!.keyConflicts, undefined)
  })

  it('doctor fails on the hub and on a leaf that "fleet init --new-key" has left on the old key', async () => {
    await fleet.join(leaf('pump'))
    await fleet.admin.init({ newKey: true })
    await says('hub', 'doctor', /pump: it obeys an old admin key, and cannot adopt/)
    await says('pump', 'doctor', /another admin key than its member hub/)
    for (const name of ['hub', 'pump']) assert.equal((await type(name, 'doctor')).code, 1)
  })

  it('a change is refused if the roster is no longer the one that was shown', async () => {
    const { digest } = await fleet.admin.changeKey({ dryRun: true })
    await fleet.join(leaf('pump'))
    await assert.rejects(fleet.admin.changeKey({ digest }), { code: 'BUSY' })
  })

  it('a change starts over if a record arrives while the successor is being saved', async () => {
    const second = await fleet.join({ name: 'second' }, await anyPort())
    shareKey('second')
    const save = mock.method(
      RosterFiles.prototype,
      'writeSuccessor',
      async function (this: RosterFiles, ...given: Parameters<RosterFiles['writeSuccessor']>) {
        save.mock.restore()
        await rosterOf(second).invite({ name: 'late' })
        await knowsTicket(hub, 'late')
        await this.writeSuccessor(...given)
      },
    )
    const { admin, kept } = await fleet.admin.changeKey()
    assert.deepEqual([admin, kept.tickets.map(({ name }) => name)], [keyOf(hub), ['late']])
    await agree(hub, second)
  })

  it('a start finishes or undoes a change that a crash has interrupted', async () => {
    const [key, next] = [fleet.path('hub', 'admin.key'), fleet.path('hub', 'admin.next.key')]
    const old = readFileSync(key)
    await fleet.admin.changeKey()
    for (const isRosterSaved of [true, false]) {
      await hub.stop()
      if (isRosterSaved) renameSync(key, next)
      writeFileSync(isRosterSaved ? key : next, old, { mode: 0o600 })
      await restartHub()
      await fleet.admin.invite({ name: 'proof' })
      assert.equal(existsSync(next), false)
    }
  })

  it('a new hub that has only the key files after a change is accepted by the leaf, and can change the key again', async () => {
    const pump = await fleet.join(leaf('pump'))
    await fleet.admin.changeKey()
    await agree(hub, pump)
    await hub.stop()
    mkdirSync(fleet.path('new'), { mode: 0o700 })
    shareKey('new')
    const next = await fleet.restart('new', { ...atHub, networkKey: fleet.path('fleet.key') })
    await rosterOf(next).init()
    await until('the leaf', () => next.leaves().connected === 1)
    await rosterOf(next).changeKey()
    await agree(next, pump)
  })

  it('a backup from before a change of the key restores a hub with the current key', async () => {
    const pump = await fleet.join(leaf('pump'))
    await hub.put(bytes('k'), bytes('1'))
    await succeeds('hub', `backup ${fleet.path('monday')}`)
    await fleet.admin.changeKey()
    await agree(hub, pump)
    await hub.stop()
    mkdirSync(fleet.path('new'), { mode: 0o700 })
    shareKey('new')
    copyFileSync(fleet.path('fleet.key'), fleet.path('new', 'network.key'))
    assert.equal((await restore('--json')).code, 0)
    const next = await fleet.restart('new', { ...atHub, networkKey: fleet.path('fleet.key') })
    await rosterOf(next).init()
    await pump.map('own').put(bytes('later'), bytes('2'))
    await sees(next, 'pump', 'later', '2')
    await sees(next, 'default', 'k', '1')
  })

  it('one command restores the only hub, with its tickets and removals', async () => {
    const pump = await fleet.join(leaf('pump'))
    await (await fleet.join(leaf('gone'))).stop()
    await fleet.admin.remove({ member: 'gone' })
    const { ticket } = await fleet.admin.invite({ ...leaf('batch'), uses: 2 })
    await fleet.admin.changeKey()
    await hub.put(bytes('k'), bytes('1'))
    await succeeds('hub', `backup ${fleet.path('monday')} --with-secrets`)
    await hub.stop()
    for (const lost of ['hub', 'fleet.key']) rmSync(fleet.path(lost), { recursive: true })
    await pump.map('own').put(bytes('later'), bytes('2'))

    const { code, err } = await restore()
    assert.equal(code, 0, err)
    assert.match((await restore()).err, /has a roster/)
    const next = await fleet.restart('new', atHub)
    await sees(next, 'pump', 'later', '2')
    await sees(next, 'default', 'k', '1')
    await fleet.restart('device', { join: ticket })
    const { members, removed } = rosterOf(next).view()!
    assert.deepEqual(
      members.map(({ peer, name }) => [peer, name]),
      [[next.peerId, 'hub']],
    )
    assert.deepEqual(
      removed.map(({ name }) => name),
      ['hub', 'gone'],
    )
    await until('a complete hub', () => next.completeness().state === 'complete')
  })

  it('a backup without secrets restores a hub with the network key and the recovery key', async () => {
    await succeeds('hub', `fleet recovery-key ${fleet.path('recovery.key')}`)
    const pump = await fleet.join(leaf('pump'))
    await fleet.admin.invite({ name: 'open' })
    await succeeds('hub', `backup ${fleet.path('monday')}`)
    assert.deepEqual(
      readdirSync(fleet.path('monday')).filter((name) => name.endsWith('.key')),
      [],
    )
    assert.match(readFileSync(fleet.path('monday', 'roster.json'), 'utf8'), /"secrets":\{\}/)
    await fleet.admin.changeKey()
    await agree(hub, pump)
    await hub.stop()

    assert.match((await restore()).err, /without --with-secrets: give --network-key/)
    assert.equal((await restore('--json')).code, 0)
    assert.equal(existsSync(fleet.path('new', 'roster.json')), false)
    copyFileSync(fleet.path('fleet.key'), fleet.path('new', 'network.key'))
    const [, command] = /run "hearsay (.*)"/.exec((await restore()).err)!
    const next = await fleet.restart('new', { ...atHub, name: 'hub' })
    await says('new', 'doctor', /pump obeys a later admin key/)
    await succeeds('new', `${command!.replace('FILE', fleet.path('recovery.key'))} --yes`)
    await pump.map('own').put(bytes('later'), bytes('2'))
    await sees(next, 'pump', 'later', '2')
    assert.equal(keyOf(pump), keyOf(next))
    assert.equal(rosterOf(next).view()!.laterKeyOn, undefined)
  })
})
