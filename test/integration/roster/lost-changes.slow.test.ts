/**
 * The bad days of running daemons: restores, second admin machines, wrong clocks and key files that have lost something.
 * Rules: docs/internals/admin-key.md#the-promises
 */
import assert from 'node:assert/strict'
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { run } from '../../../src/cli/run.ts'
import type { Daemon } from '../../../src/index.ts'
import { RosterFiles } from '../../../src/roster/files/files.ts'
import { prepareRecovery } from '../../../src/roster/admin/recovery.ts'
import { planRecoveryOf, takeOverByRecovery } from '../../../src/roster/admin/take-over.ts'
import { findStoredMaps } from '../../../src/store/map-directory.ts'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { bytes, freePort, until } from '../../harness/daemons.ts'
import { MapFleet, sees } from '../../harness/map-fleet.ts'
import { shownBy, typingAt } from '../../harness/typing.ts'

const leaf = (name: string) => ({ name, leaf: true, ownMap: true })
const anyPort = async () => ({ listen: [`/ip4/127.0.0.1/tcp/${await freePort()}`] })
const rosterOf = (daemon: Daemon) => daemon.membership.roster!
const keyOf = (daemon: Daemon): string => rosterOf(daemon).view()!.admin
const onlyTheKey = (text: string): string =>
  `  ${/^[0-9a-f]{128}$/m.exec(text)![0].toUpperCase()}\r\n`

describe('what was revoked stays revoked, and no device is locked out unreported:', () => {
  const fleet = new MapFleet()
  let hub: Daemon
  let pump: Daemon
  let atHub: { listen: string[] }
  beforeEach(async () => {
    hub = await fleet.found((atHub = await anyPort()))
    pump = await fleet.join(leaf('pump'))
  })
  afterEach(() => fleet.end())

  const type = (name: string, line: string) => typingAt(fleet.path(name, 'hearsay.sock'))(line)
  const ok = async (name: string, line: string): Promise<string> => {
    const { code, out, err } = await type(name, line)
    assert.equal(code, 0, err)
    return out
  }
  const says = (name: string, line: string, text: RegExp) =>
    until(`"${line}" to say ${String(text)}`, async () =>
      text.test((await type(name, line)).out.replaceAll(/\s+/g, ' ')),
    )
  const agree = (...all: Daemon[]) => until('one key', () => new Set(all.map(keyOf)).size === 1)
  const recoveryKey = (): string => fleet.path('recovery.key')
  const backUp = () => ok('hub', `backup ${fleet.path('monday')} --with-secrets`)
  const takeOver = (...flags: string[]) =>
    shownBy(() =>
      run(['restore', fleet.path('monday'), '--data', fleet.path('new'), '--take-over', ...flags]),
    )
  const rewrite = (from: string, to: string, change: (text: string) => string): void =>
    writeFileSync(to, change(readFileSync(from, 'utf8')), { mode: 0o600 })

  async function replaceHub(...flags: string[]): Promise<Daemon> {
    await hub.stop()
    const { code, err } = await takeOver(...flags)
    assert.equal(code, 0, err)
    return fleet.restart('new', { ...atHub, name: 'hub' })
  }

  it('a leaf that was revoked after the backup makes doctor fail after a recovery, until it is removed again', async () => {
    await ok('hub', `fleet recovery-key ${recoveryKey()}`)
    await (await fleet.join(leaf('stolen'))).stop()
    await backUp()
    await fleet.admin.remove({ member: 'stolen' })
    await until('the news', () => rosterOf(pump).view()!.removed.length > 0)
    let next = await replaceHub('--recovery-key', recoveryKey())
    await says('new', 'doctor', /!! admin key The roster lacks the removal of stolen \(says pump\)/)
    assert.match(await ok('new', 'metrics'), /^hearsay_roster_lost_changes 1$/m)

    // Neither a restart without the leaf, nor another change of the key decides it.
    await Promise.all([pump.stop(), next.stop()])
    next = await fleet.restart('new', atHub)
    await rosterOf(next).changeKey()
    assert.match(await ok('new', 'fleet status'), /ALARM: The roster lacks the removal of stolen/)
    assert.match((await type('new', 'fleet review --accept stole')).err, /no lost change is called/)
    assert.match(await ok('new', 'fleet review --accept stolen'), /No lost change is left/)
    const stolen = await fleet.restart('stolen')
    await until('the refusal', () => rosterOf(stolen).wasRemoved)
  })

  it('a leaf that alone knows of its removal makes doctor fail on a restored hub', async () => {
    await backUp()
    await fleet.admin.remove({ member: 'pump' })
    await until('the news', () => rosterOf(pump).wasRemoved)
    await pump.stop()
    await replaceHub()
    await fleet.restart('pump')
    await says('new', 'doctor', /!! admin key The roster lacks the removal of pump \(says pump\)/)
  })

  for (const isLeafFirst of [true, false]) {
    it(`a ticket that was revoked after the backup ${isLeafFirst ? 'is refused once a leaf is back' : 'is reported by doctor if a machine joins before a leaf is back'}`, async () => {
      const { ticket } = await fleet.admin.invite({ name: 'spare' })
      await backUp()
      await fleet.admin.remove({ member: 'spare', ticketsOnly: true })
      await until('the revocation on the leaf', () =>
        readFileSync(fleet.path('pump', 'roster.json'), 'utf8').includes('revoke'),
      )
      if (!isLeafFirst) await pump.stop()
      const next = await replaceHub()
      const join = async () => fleet.restart('stranger', { ...(await anyPort()), join: ticket })
      if (isLeafFirst) {
        await until('the leaf', () => next.leaves().connected === 1)
        return assert.rejects(join(), { code: 'TICKET_REFUSED', message: /revoked/ })
      }
      const stranger = await join()
      await fleet.restart('pump')
      await says('new', 'doctor', /the removal of spare, which has joined with a revoked ticket/)
      await ok('new', 'fleet review --accept spare')
      await until('the removal', () => rosterOf(stranger).wasRemoved)
    })
  }

  it('doctor reports an undone grant and a revoked ticket that a key change on a second admin machine brings back', async () => {
    const atSecond = await anyPort()
    let second = await fleet.join({ name: 'second' }, atSecond)
    copyFileSync(fleet.path('hub', 'admin.key'), fleet.path('second', 'admin.key'))
    const grant = { pattern: 'shop-*', map: 'default', access: 'read' } as const
    await fleet.admin.grant(grant)
    const { ticket } = await fleet.admin.invite({ name: 'spare' })
    await until('the ticket', () => rosterOf(second).view()!.invited.length === 1)
    await Promise.all([second.stop(), pump.stop()])
    await fleet.admin.grant({ ...grant, undo: true })
    await fleet.admin.remove({ member: 'spare', ticketsOnly: true })
    await hub.stop()
    second = await fleet.restart('second', atSecond)
    await rosterOf(second).changeKey()
    hub = await fleet.restart('hub', { ...atHub, networkKey: fleet.path('fleet.key') })
    await agree(hub, second)
    copyFileSync(fleet.path('second', 'admin.key'), fleet.path('hub', 'admin.key'))
    for (const name of ['hub', 'second'])
      await says(
        name,
        'doctor',
        /!! admin key .*revocation of the ticket spare.*undoing of the grant "shop-\* may read/,
      )
    await assert.rejects(fleet.restart('stranger', { join: ticket }), /suspended/)

    await ok('second', 'fleet review --accept spare default')
    await says('hub', 'fleet review', /^No lost change/)
    const { grants, invited } = rosterOf(hub).view()!
    assert.deepEqual([grants, invited], [[], []])
  })

  it('a member that joined after the backup is named, and one command lets it in with its writes, also after a dismissal', async () => {
    await ok('hub', `fleet recovery-key ${recoveryKey()}`)
    await backUp()
    const site = await fleet.join({ name: 'site' }, await anyPort())
    await until('its first sync', () => site.completeness().state === 'complete')
    await pump.stop()
    const next = await replaceHub('--recovery-key', recoveryKey())
    await site.put(bytes('k'), bytes('1'))
    await says('new', 'doctor', /The roster lacks the member site/)
    // A recovery on the refused member would expel the new hub.
    await says('site', 'doctor', /obeys a later admin key.*"hearsay fleet review" there/)
    assert.match((await type('new', 'fleet review --accept all')).err, /only --dismiss takes "all"/)
    await says('new', 'doctor', /The roster lacks the member site.*Not connected since.*: pump\./)
    await ok('new', 'fleet review --dismiss all')
    await says('new', 'doctor', /Not connected since the recovery.*: pump\.(?!.*All is well)/)
    await rosterOf(next).changeKey()
    assert.match(
      await ok('new', 'fleet review --all'),
      /^No lost change[^]*DISMISSED[^]*member site/,
    )
    assert.match((await type('new', 'fleet review --accept si*')).err, /no lost change is called/)
    await ok('new', 'fleet review --accept site')
    await sees(next, 'default', 'k', '1')
  })

  it('a leaf keeps its writes while its lost write grant awaits a decision', async () => {
    await ok('hub', `fleet recovery-key ${recoveryKey()}`)
    await fleet.admin.createMap({ name: 'orders' })
    await fleet.admin.grant({ pattern: 'pump*', map: 'orders', access: 'read' })
    await backUp()
    await fleet.admin.grant({ pattern: 'pump', map: 'orders', access: 'write' })
    const put = async () => pump.map('orders').put(bytes('k'), bytes('1'))
    await until('the write', () => put().then(Boolean, () => false))
    const next = await replaceHub('--recovery-key', recoveryKey())
    await says('new', 'fleet review', /pump may write orders/)
    await says('pump', 'doctor', /On this disk, but not served.*orders/)
    await ok('new', 'fleet review --accept orders')
    await sees(next, 'orders', 'k', '1')
  })

  it('a writer that was a reader in between is not taken for an old copy', async () => {
    await fleet.admin.createMap({ name: 'orders' })
    await fleet.admin.grant({ pattern: 'pump*', map: 'orders', access: 'read' })
    const write = async (key: string): Promise<void> => {
      await ok('hub', 'fleet grant pump --write orders')
      const put = async () => pump.map('orders').put(bytes(key), bytes('1'))
      await until('the write', () => put().then(Boolean, () => false))
      await sees(hub, 'orders', key, '1')
    }
    await write('first')
    await ok('hub', 'fleet grant pump --write orders --undo')
    await until('the role of a reader', async () =>
      (await findStoredMaps(fleet.path('pump'), [])).some(
        ({ name, role }) => name === 'orders' && role === 'reader',
      ),
    )
    await write('second')
    await sees(pump, 'orders', 'first', '1')
    assert.doesNotMatch((await type('pump', 'doctor')).out, /old copy/)
  })

  it('doctor on a restored hub names a leaf that has not connected', async () => {
    await backUp()
    await pump.stop()
    await replaceHub()
    await says('new', 'doctor', /Not connected since the recovery or take-over.*: pump\./)
  })

  it('a reader that has obeyed a lost resync obeys the next one', async () => {
    await ok('hub', `fleet recovery-key ${recoveryKey()}`)
    await fleet.admin.createMap({ name: 'orders' })
    await fleet.admin.grant({ pattern: 'pump', map: 'orders', access: 'read' })
    await backUp()
    const hasObeyed = (times: number) =>
      until(`${times} resyncs`, async () =>
        (await findStoredMaps(fleet.path('pump'), [])).some(
          ({ name, resyncs }) => name === 'orders' && resyncs === times,
        ),
      )
    await fleet.admin.resyncMap('orders')
    await hasObeyed(1)
    const next = await replaceHub('--recovery-key', recoveryKey())
    await hasObeyed(0)
    await rosterOf(next).resyncMap('orders')
    await hasObeyed(1)
  })

  it('a take-over explains a wrong key file or an unknown machine, and marks the old hub in its output', async () => {
    await ok('hub', `fleet recovery-key ${recoveryKey()}`)
    await backUp()
    assert.match((await takeOver('--admin-key', recoveryKey())).err, /give it as --recovery-key/)
    const recover = (...flags: string[]) => takeOver('--recovery-key', recoveryKey(), ...flags)
    assert.match((await recover('--without', 'later')).err, /left out anyway.*UNKNOWN_PEER/)
    assert.match((await recover()).err, /It leaves out\s+1 member: hub \(the old machine\)/)
  })

  it('a lost replacement of the hub is reported as another member of that name, not as the present hub', async () => {
    await ok('hub', `fleet recovery-key ${recoveryKey()}`)
    await backUp()
    hub = await replaceHub()
    await until('the leaf to list the successor', () =>
      readFileSync(fleet.path('pump', 'roster.json'), 'utf8').includes(hub.peerId),
    )
    await hub.stop()
    rmSync(fleet.path('new'), { recursive: true })
    await replaceHub('--recovery-key', recoveryKey())
    await says('new', 'fleet review', new RegExp(`another member called hub \\(${hub.peerId}\\)`))
  })

  for (const isRecovery of [false, true]) {
    it(`a lost ticket of the key before ${isRecovery ? 'a recovery' : 'a planned change'} is renewed by its whole text`, async () => {
      await ok('hub', `fleet recovery-key ${recoveryKey()}`)
      await backUp()
      await pump.stop()
      const { ticket } = await fleet.admin.invite({ ...leaf('late'), uses: 2 })
      const next = await replaceHub(...(isRecovery ? ['--recovery-key', recoveryKey()] : []))
      if (!isRecovery) await rosterOf(next).changeKey()
      const join = async (name: string) =>
        fleet.restart(name, { ...(await anyPort()), join: ticket })
      const renew = 'fleet invite late --leaf --own-map --uses 2 --refused'
      await assert.rejects(join('late'), { code: 'TICKET_REFUSED' })
      const { id } = rosterOf(next).view()!.refused![0]!
      assert.match(await ok('new', `${renew} ${id}`), /present admin key.*the whole ticket/)
      await assert.rejects(join('late'), /another secret for it.*whole ticket/)

      await ok('new', `${renew} ${ticket}`)
      const late = await join('late')
      await late.map('own').put(bytes('k'), bytes('1'))
      await sees(next, late.maps.own()!, 'k', '1')
      await late.stop()
      assert.equal((await join('late')).peerId, late.peerId)
      await rosterOf(next).changeKey()
      assert.equal(keyOf(await join('later')), keyOf(next))
      assert.match((await type('new', `${renew} ${ticket}`)).err, /no use left/)
    })
  }

  it('a renewed ticket is suspended if a connected leaf knows it as revoked', async () => {
    await ok('hub', `fleet recovery-key ${recoveryKey()}`)
    await backUp()
    const { ticket } = await fleet.admin.invite(leaf('late'))
    await fleet.admin.remove({ member: 'late', ticketsOnly: true })
    await until('the revocation on the leaf', () =>
      readFileSync(fleet.path('pump', 'roster.json'), 'utf8').includes('revoke'),
    )
    const next = await replaceHub('--recovery-key', recoveryKey())
    await until('the leaf', () => next.leaves().connected === 1)
    await ok('new', `fleet invite late --leaf --own-map --refused ${ticket}`)
    await says('new', 'doctor', /!! admin key .*revocation of the ticket late \(says pump\)/)
    await assert.rejects(fleet.restart('stranger', { join: ticket }), /suspended/)
  })

  it('a whole ticket is not renewed if it is damaged, revoked, for another role, or of a key that a recovery has voided', async () => {
    await ok('hub', `fleet recovery-key ${recoveryKey()}`)
    const { ticket: ended } = await fleet.admin.invite(leaf('ended'))
    await backUp()
    const { ticket: lost } = await fleet.admin.invite(leaf('lost'))
    await fleet.admin.changeKey()
    const { ticket: voided } = await fleet.admin.invite(leaf('voided'))
    const next = await replaceHub('--recovery-key', recoveryKey())
    for (const [flags, ticket, reason] of [
      ['--leaf', lost.slice(0, -4), /damaged/],
      ['--leaf', ended, /revoked, or ended/],
      ['--uses 1', lost, /for a leaf: give --leaf/],
      ['--leaf', voided, /needs a new ticket/],
    ] as const) {
      const { err } = await type('new', `fleet invite x ${flags} --refused ${ticket}`)
      assert.match(err, reason)
      assert.ok(!err.includes(ticket))
    }
    assert.deepEqual(rosterOf(next).view()!.invited, [])
  })

  it('a factory ticket works at the replacement of one of two hubs, which says so while it lacks the admin key', async () => {
    // A later ticket would name the second hub too, which could redeem it.
    const { ticket } = await fleet.admin.invite({ ...leaf('batch'), uses: 20 })
    const second = await fleet.join({ name: 'second' }, await anyPort())
    await until('the ticket', () => rosterOf(second).view()!.invited.length === 1)
    const giveKey = (to: string): void =>
      copyFileSync(fleet.path('hub', 'admin.key'), fleet.path(to, 'admin.key'))
    giveKey('second')
    await Promise.all([hub.stop(), pump.stop()])
    await rosterOf(second).remove({ member: 'hub', keepTickets: true, timeoutMs: 0 })
    const { ticket: join } = await rosterOf(second).invite({ name: 'hub' })
    await fleet.restart('new', { ...atHub, join })
    await assert.rejects(fleet.restart('box', { join: ticket }), { code: 'TICKET_REFUSED' })
    await says('new', 'doctor', /device was refused although its ticket batch is open.*admin key/)
    assert.match(await ok('new', 'metrics'), /^hearsay_roster_refused_devices 1$/m)
    giveKey('new')
    assert.match((await fleet.restart('box', { join: ticket })).maps.own()!, /^batch-/)
    assert.doesNotMatch((await type('new', 'doctor')).out, /was refused/)
  })

  it('the replacement of a member starts although its settings name the used ticket, also after a second take-over', async () => {
    await ok('hub', `fleet recovery-key ${recoveryKey()}`)
    const settings = {
      ...(await anyPort()),
      join: (await fleet.admin.invite({ name: 'site' })).ticket,
    }
    let site = await fleet.restart('new', settings)
    await Promise.all([hub.stop(), pump.stop()])
    for (let time = 0; time < 2; time++) {
      await ok('new', `backup ${fleet.path('monday')} --allow-incomplete`)
      await site.stop()
      rmSync(fleet.path('new'), { recursive: true })
      const keys = ['--recovery-key', recoveryKey(), '--network-key', fleet.path('fleet.key')]
      assert.equal((await takeOver(...keys)).code, 0)
      site = await fleet.restart('new', settings)
      assert.equal(rosterOf(site).view()!.isAdmin, true)
      rmSync(fleet.path('monday'), { recursive: true })
    }
  })

  it('a removed hub refuses every command that would change the roster', async () => {
    const site = await fleet.join({ name: 'site' }, await anyPort())
    // Nobody dials a removed hub, so it hears of its removal only where it can dial.
    await until('the address of the site', () =>
      hub.membership.known().some(({ addresses }) => addresses.length > 0),
    )
    await backUp()
    assert.equal((await takeOver()).code, 0)
    const next = await fleet.restart('new', {
      ...(await anyPort()),
      bootstrap: (await site.status()).addresses,
    })
    await until('the removal', () => fleet.admin.wasRemoved)
    for (const line of [
      'fleet rotate-key --yes',
      'fleet invite x',
      'remove --revoke site',
      'map drop pump --force',
      'fleet grant x --read pump',
    ])
      assert.match(
        (await type('hub', line)).err,
        /was removed from the fleet, so it cannot change/,
        line,
      )
    await next.put(bytes('k'), bytes('1'))
    await sees(site, 'default', 'k', '1')
  })

  for (const [how, change, isWarned] of [
    ['without its comments', (text: string) => text.replaceAll(/^#.*\n/gm, ''), false],
    [
      'indented and in capitals',
      (text: string) => text.replaceAll(/^/gm, '  ').toUpperCase(),
      false,
    ],
    ['with nothing but the key', onlyTheKey, true],
  ] as const) {
    it(`an admin key ${how} begins a roster whose next key the leaves adopt`, async () => {
      await fleet.admin.changeKey()
      await agree(hub, pump)
      await Promise.all([hub.stop(), pump.stop()])
      mkdirSync(fleet.path('new'), { mode: 0o700 })
      rewrite(fleet.path('hub', 'admin.key'), fleet.path('new', 'admin.key'), change)
      const networkKey = fleet.path('new', 'network.key')
      rewrite(fleet.path('fleet.key'), networkKey, isWarned ? (text) => text : change)
      const next = await fleet.restart('new', { ...atHub, networkKey })
      const { code, err } = await type('new', 'fleet init')
      assert.deepEqual([code, err.includes('has lost its line "lineage:"')], [0, isWarned])
      pump = await fleet.restart('pump')
      await until(
        'the leaf',
        () => next.leaves().connected === 1 && !rosterOf(next).view()!.lacksLineage,
      )
      await rosterOf(next).changeKey()
      await agree(next, pump)
    })
  }

  it('a bare recovery key that is newer than the backup says what it lacks, and works once a leaf has dialled', async () => {
    await backUp()
    await ok('hub', `fleet recovery-key ${recoveryKey()}`)
    rewrite(recoveryKey(), recoveryKey(), onlyTheKey)
    await fleet.admin.changeKey()
    await agree(hub, pump)
    assert.match((await takeOver('--recovery-key', recoveryKey())).err, /lacks its line "lineage:"/)
    const next = await replaceHub()
    await says('new', 'doctor', /pump obeys a later admin key/)
    await ok('new', `fleet rotate-key --yes --recovery-key ${recoveryKey()}`)
    await agree(next, pump)
  })

  it('a recovery outranks an earlier one whose clock was decades ahead', async () => {
    await ok('hub', `fleet recovery-key ${recoveryKey()}`)
    await backUp()
    await hub.stop()
    const files = new RosterFiles(fleet.path('hub'))
    const before = (await files.read())!
    const now = Date.now() * 2
    const plan = planRecoveryOf(before, [], {
      old: { peer: hub.peerId, name: 'hub' },
      self: hub.peerId,
      now,
    })
    const recovery = await prepareRecovery(before.roster, readFileSync(recoveryKey(), 'utf8'))
    await files.write(
      await takeOverByRecovery(before, plan, recovery, await generateKeyPair('Ed25519'), now),
    )
    hub = await fleet.restart('hub', { ...atHub, networkKey: fleet.path('fleet.key') })
    await agree(hub, pump)

    const next = await replaceHub('--recovery-key', recoveryKey())
    await says('new', 'doctor', /pump obeys a later admin key.*also if you have run it before/)
    await ok('new', `fleet rotate-key --yes --recovery-key ${recoveryKey()}`)
    await agree(next, pump)
  })
})
