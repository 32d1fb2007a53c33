/** Every procedure of backup.md, typed into a shell as it is written. `pages.test.ts` has their `console` blocks. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import type { Daemon } from '../../../src/index.ts'
import { bytes, freePort, PROJECT_ROOT, until } from '../../harness/daemons.ts'
import { MapFleet, sees } from '../../harness/map-fleet.ts'
import { blocksOf, textOf } from '../../harness/terminals.ts'
import { typingAt } from '../../harness/typing.ts'

const PAGE = 'docs/operating/backup.md'
const LOOPBACK = { listen: ['/ip4/127.0.0.1/tcp/0'] }

/** Each `sh` block by its text, and the commands of each row of the table of losses by its first cell. */
function proceduresOfManual(): Map<string, string[]> {
  // A shell joins a line that ends in a backslash with the next.
  const blocks = blocksOf(PAGE)
    .filter(({ language }) => language === 'sh')
    .map(({ lines }) => lines.join('\n').replaceAll(/\\\n */g, ''))
  const table = /^\| you have .*\n.*\n((?:\|.*\n)+)/m.exec(textOf(PAGE))![1]!
  const rows = table
    .trimEnd()
    .split('\n')
    .map((row) => row.split('|').map((cell) => cell.trim()))
  return new Map([
    ...blocks.map((text) => [text, text.split('\n')] as const),
    ...rows.map(
      ([, have, run]) =>
        [have!, Array.from(run!.matchAll(/`([^`]+)`/g), (found) => found[1]!)] as const,
    ),
  ])
}

describe('the procedures for backups and the admin key:', () => {
  const procedures = proceduresOfManual()
  const tested = new Set<string[]>()
  /** The one procedure whose text or row has these words. */
  const procedure = (words: RegExp): string[] => {
    const found = [...procedures].filter(([text]) => words.test(text))
    assert.equal(found.length, 1, String(words))
    tested.add(found[0]![1])
    return found[0]![1]
  }

  const fleet = new MapFleet()
  const started: ChildProcess[] = []
  let port: number
  let hub: Daemon
  let pump: Daemon
  const leaf = (name: string) => ({ name, leaf: true, ownMap: true })
  const at = (name: string) => typingAt(fleet.path(name, 'hearsay.sock'))
  const ok = async (name: string, line: string): Promise<string> => {
    const { code, out, err } = await at(name)(line)
    assert.equal(code, 0, err)
    return out
  }
  const says = (name: string, line: string, text: RegExp) =>
    until(`"${line}" to say ${String(text)}`, async () => text.test((await at(name)(line)).out))
  const keyOf = (daemon: Daemon): string => daemon.membership.roster!.view()!.admin
  const shell = () => ({
    cwd: fleet.path(),
    env: {
      PATH: [path.join(PROJECT_ROOT, 'bin'), process.env['PATH']].join(':'),
      HEARSAY_DATA: fleet.path('hub'),
      HEARSAY_LISTEN: `127.0.0.1:${port}`,
    },
  })

  /** Types the lines on the hub. A daemon in the foreground gets a terminal of its own. Returns the output. */
  async function type(
    lines: readonly string[],
    words: Record<string, string> = {},
  ): Promise<string> {
    let printed = ''
    for (const line of lines) {
      const command = Object.entries({
        '0.0.0.0:4001': `127.0.0.1:${port}`,
        BACKUP: 'monday',
        DIR: 'new',
        ...words,
      })
        .reduce((text, [word, value]) => text.replaceAll(word, value), line)
        // There is no terminal on which to answer the question.
        .replace('rotate-key', 'rotate-key --yes')
      if (command.startsWith('hearsayd ')) {
        started.push(
          spawn('bash', ['--norc', '-c', `exec ${command}`], { ...shell(), stdio: 'ignore' }),
        )
        await until('the daemon', async () => (await at(words['DIR'] ?? 'new')('id')).code === 0)
      } else
        printed += (await promisify(execFile)('bash', ['--norc', '-ec', command], shell())).stdout
    }
    return printed
  }

  /** Leaves the operator with copies of these files. */
  async function loseHub(...kept: ('network.key' | 'admin.key')[]): Promise<void> {
    await hub.stop()
    for (const name of kept)
      copyFileSync(
        name === 'admin.key' ? fleet.path('hub', name) : fleet.path('fleet.key'),
        fleet.path(name),
      )
    rmSync(fleet.path('hub'), { recursive: true })
    await pump.map('own').put(bytes('later'), bytes('2'))
  }

  const backUp = (flags = '') => ok('hub', `backup ${fleet.path('monday')}${flags}`)
  const makeRecoveryKey = () => ok('hub', `fleet recovery-key ${fleet.path('recovery.key')}`)

  async function changeKey(): Promise<void> {
    await fleet.admin.changeKey()
    await until('the adoption', () => keyOf(pump) === keyOf(hub))
  }

  async function assertFleetIsBack(): Promise<void> {
    await says('new', '--map pump get later', /^2/)
    await says('new', '--map orders get o1', /^tea/)
    await says('new', 'fleet review', /^No lost change is left to decide.\n$/)
    await ok('new', 'fleet rotate-key --yes')
    await says(
      'new',
      'fleet status',
      new RegExp(`^1 member.*admin key \\w+ is on this machine(?!.*old key)`, 'm'),
    )
  }

  beforeEach(async () => {
    port = await freePort()
    hub = await fleet.found({ listen: [`/ip4/127.0.0.1/tcp/${port}`] })
    pump = await fleet.join(leaf('pump'))
    await fleet.admin.createMap({ name: 'orders' })
    await fleet.admin.grant({ pattern: 'pump', map: 'orders', access: 'read' })
    await hub.map('orders').put(bytes('o1'), bytes('tea'))
    await sees(pump, 'orders', 'o1', 'tea')
  })

  async function killStarted(): Promise<void> {
    for (const child of started.splice(0))
      if (child.kill('SIGKILL') && child.exitCode === null) await once(child, 'exit')
  }

  afterEach(async () => {
    await killStarted()
    await fleet.end()
  })

  const withSecrets = procedure(/^a backup `--with-secrets`/)
  const withAdminKey = procedure(/^any backup.*the current `admin.key`/)
  const withRecoveryKey = procedure(/^any backup.*the recovery key/)
  const renewal = procedure(/--refused ID/)
  const review = procedure(/fleet review/)

  it('a backup with secrets replaces the hub, and one command renews a later ticket', async () => {
    await backUp(' --with-secrets')
    const { ticket } = await fleet.admin.invite(leaf('valve'))
    await loseHub()
    await type(withSecrets)
    await assert.rejects(fleet.restart('valve', { join: ticket }), { code: 'TICKET_REFUSED' })
    const [, id] = /--refused\s+(\w+)/.exec((await at('new')('doctor')).out)!
    await type(renewal, { ID: id!, hearsay: 'hearsay --data new', pump: 'valve' })
    const valve = await fleet.restart('valve', { join: ticket })
    assert.equal(valve.maps.own(), 'valve')
    await assertFleetIsBack()
  })

  const setUp = procedure(/backup BACKUP --with-secrets/)
  const drill = procedure(/--take-over --dry-run/)
  const restore = procedure(/^hearsay restore BACKUP --data DIR --take-over\n/)
  it('the recommended set-up survives its drill and its restore, and a boxed device joins', async () => {
    const { ticket } = await fleet.admin.invite({ ...leaf('batch'), uses: 5 })
    await type(setUp)
    assert.match(
      await type(drill),
      /would replace hub[^]*Nothing was changed[^]*leaves out[^]*ticket: batch[^]*Nothing was changed/,
    )
    assert.equal(existsSync(fleet.path('new')), false)
    await assert.rejects(
      type(drill, { 'recovery.key': 'monday/admin.key' }),
      /not the recovery key/,
    )
    await loseHub()
    await type(restore)
    await (await fleet.restart('box', { join: ticket })).stop()
    await says('new', '--map pump get later', /^2/)
  })

  const secondHub = procedure(/fleet invite hub2/)
  it('both hubs are replaced with the backup of one, and a boxed device joins', async () => {
    const hub2 = await fleet.join({ name: 'hub2' }, LOOPBACK)
    const batch = await fleet.admin.invite({ ...leaf('batch'), uses: 5 })
    await backUp(' --with-secrets')
    await hub2.stop()
    await loseHub()
    await type(restore)
    const [ticket] = /hearsay[12]-\S+/.exec(await type(secondHub))!
    await fleet.restart('new2', { ...LOOPBACK, join: ticket })
    await says('new2', '--map pump get later', /^2/)
    await says('new2', '--map orders get o1', /^tea/)
    await fleet.restart('box', { join: batch.ticket })
    await says('new', 'fleet status', /^2 members/m)
  })

  for (const hasRoster of [true, false]) {
    it(`the current admin key replaces the hub, with an older backup ${hasRoster ? 'with' : 'without'} a roster`, async () => {
      await backUp()
      if (!hasRoster) rmSync(fleet.path('monday', 'roster.json'))
      await changeKey()
      await loseHub('network.key', 'admin.key')
      await type(withAdminKey)
      await assertFleetIsBack()
      assert.match(await ok('new', 'fleet status'), /pump may read orders/)
    })
  }

  it('an admin key whose lineage is cut short is refused for a backup without a roster, and the whole one then works', async () => {
    await backUp()
    rmSync(fleet.path('monday', 'roster.json'))
    await changeKey()
    await loseHub('network.key', 'admin.key')
    const whole = readFileSync(fleet.path('admin.key'), 'utf8')
    writeFileSync(fleet.path('admin.key'), whole.replace(/^(lineage:.*).{9}$/m, '$1'))
    await assert.rejects(type(withAdminKey), /the lineage in \S*admin.key is damaged/)
    writeFileSync(fleet.path('admin.key'), whole)
    await type(withAdminKey)
    await assertFleetIsBack()
  })

  const making = procedure(/^hearsay fleet recovery-key recovery.key$/)
  const planned = procedure(/^hearsay fleet rotate-key$/)

  it('a recovery key that is newer than the backup replaces the hub, and a later device is let in', async () => {
    await backUp()
    await type([...making, ...planned])
    const late = await fleet.join(leaf('pump-9'))
    await fleet.admin.createMap({ name: 'unwanted' })
    await fleet.admin.grant({ pattern: 'pump', map: 'unwanted', access: 'read' })
    await until('the grant', () => pump.maps.names().includes('unwanted'))
    await loseHub('network.key')
    await late.map('own').put(bytes('k'), bytes('1'))
    await type(withRecoveryKey)
    await says('new', 'fleet review', /^(?=[^]*leaf pump-9)(?=[^]*map unwanted)/)
    assert.equal((await at('new')('doctor')).code, 1)
    assert.match(
      await type(review, { hearsay: 'hearsay --data new' }),
      /dismissed the map unwanted/,
    )
    await says('new', '--map pump-9 get k', /^1/)
    await assertFleetIsBack()
  })

  it('the recovery key replaces the hub with a backup that has no roster', async () => {
    await makeRecoveryKey()
    await backUp()
    rmSync(fleet.path('monday', 'roster.json'))
    await changeKey()
    await loseHub('network.key')
    await type(withRecoveryKey)
    await says('new', 'fleet review', /leaf pump/)
    await ok('new', 'fleet review --accept pump')
    await says('new', 'fleet review', /pump may read orders/)
    await ok('new', 'fleet review --accept orders')
    await assertFleetIsBack()
  })

  const withNetworkKey = procedure(/^a backup and `network.key`/)
  it('a backup and the network key begin a new roster with the maps', async () => {
    await backUp()
    await loseHub('network.key')
    await pump.stop()
    await type(withNetworkKey)
    await says('new', '--map orders get o1', /^tea/)
  })

  const withNothing = procedure(/^only a backup/)
  it('a backup alone fills a new fleet', async () => {
    await backUp()
    await loseHub()
    await type(
      withNothing.flatMap((line) =>
        line.includes('NAME') ? ['orders', 'pump'].map((map) => line.replace('NAME', map)) : line,
      ),
    )
    await says('new', '--map orders get o1', /^tea/)
  })

  const withoutAdminKey = procedure(/^a running member and the recovery key/)
  const withoutKeys = procedure(/^a running member, and neither/)
  const newRoster = procedure(/^hearsay fleet init --new-key$/)
  it('a running member replaces a lost admin key, with the recovery key or without', async () => {
    await makeRecoveryKey()
    for (const lines of [withoutAdminKey, withoutKeys, newRoster]) {
      const before = keyOf(hub)
      rmSync(fleet.path('hub', 'admin.key'))
      await type(lines)
      assert.notEqual(keyOf(hub), before)
      await fleet.admin.invite({ name: 'proof' })
      if (lines === withoutAdminKey) await until('the adoption', () => keyOf(pump) === keyOf(hub))
    }
  })

  const afterTheft = procedure(/rotate-key .*--without-since/)
  it('a recovery leaves out the stolen machine and what the thief has added', async () => {
    await makeRecoveryKey()
    await fleet.join({ name: 'hub2' }, LOOPBACK)
    const since = new Date().toISOString()
    await fleet.join(leaf('thief'))
    // The hub has not run for three days.
    await type(afterTheft, { '3d': since })
    const { members, leaves } = fleet.admin.view()!
    assert.deepEqual(
      [...members, ...leaves!].map(({ name }) => name),
      ['hub', 'pump'],
    )
  })

  const undoing = procedure(/--take-over --recovery-key recovery.key --without hub2/)
  it('a restore undoes the drop and the removal of a thief, which a leaf has obeyed', async () => {
    await makeRecoveryKey()
    const valve = await fleet.join(leaf('valve'))
    await (await fleet.join({ name: 'hub2' }, LOOPBACK)).stop()
    await backUp(' --with-secrets')
    await fleet.admin.dropMap('orders')
    await fleet.admin.remove({ member: 'valve', timeoutMs: 0 })
    await until('the drop', () => pump.membership.roster!.view()!.removed.length > 0)
    await until('the removal', () => valve.membership.roster!.wasRemoved)
    await loseHub()
    await valve.map('own').put(bytes('k'), bytes('1'))
    await type(undoing)
    await says('new', 'fleet review', /^(?=[^]*removal of valve)(?=[^]*drop of the map orders)/)
    await ok('new', 'fleet review --dismiss all')
    await says('new', '--map valve get k', /^1/)
    await sees(pump, 'orders', 'o1', 'tea')
    await assertFleetIsBack()
  })

  it('a theft is undone on the hub itself, which keeps what was written since the backup', async () => {
    await makeRecoveryKey()
    await (await fleet.join({ name: 'hub2' }, LOOPBACK)).stop()
    await backUp()
    await fleet.admin.createMap({ name: 'notes' })
    await hub.map('notes').put(bytes('k'), bytes('1'))
    await hub.put(bytes('k'), bytes('2'))
    await fleet.admin.dropMap('orders')
    await fleet.admin.remove({ member: 'pump', timeoutMs: 0 })
    await hub.stop()
    // The hub of this test has its key file outside its data directory.
    copyFileSync(fleet.path('fleet.key'), fleet.path('hub', 'network.key'))
    await type(undoing, { DIR: 'hub' })
    await says('hub', 'fleet review', /^(?=[^]*removal of pump)(?=[^]*drop of the map orders)/)
    await says('hub', '--map notes get k', /^1/)
    await says('hub', 'get k', /^2/)
    await ok('hub', 'fleet review --dismiss all')
    await pump.map('own').put(bytes('k'), bytes('3'))
    await says('hub', '--map pump get k', /^3/)
    await sees(pump, 'orders', 'o1', 'tea')
  })

  it('a second restore brings back a map that a leaf has dropped on a plain take-over', async () => {
    await makeRecoveryKey()
    await (await fleet.join({ name: 'hub2' }, LOOPBACK)).stop()
    await backUp(' --with-secrets')
    await fleet.admin.dropMap('orders')
    await until('the drop', () => !pump.maps.names().includes('orders'))
    await loseHub()
    await type(withSecrets)
    await until(
      'the drop on the hub',
      async () => (await at('new')('--map orders get o1')).code !== 0,
    )
    await ok('new', `fleet rotate-key --yes --recovery-key ${fleet.path('recovery.key')}`)
    await until('the adoption', () => keyOf(pump) !== keyOf(hub))
    await killStarted()
    await type(undoing)
    await says('new', 'fleet review', /drop of the map orders/)
    await ok('new', 'fleet review --dismiss all')
    await sees(pump, 'orders', 'o1', 'tea')
    await assertFleetIsBack()
  })

  const byHand = procedure(/scratch|--data old/)
  it('counters and lists are added by hand', async () => {
    for (const line of ['incr ctr 5', 'rpush l a b']) await ok('hub', line)
    await backUp()
    for (const line of ['del ctr', 'del l', 'incr ctr 1', 'rpush l c']) await ok('hub', line)
    await type([`trap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n${byHand.join('\n')}`])
    assert.deepEqual(
      [await ok('hub', 'get ctr'), await ok('hub', 'lrange l')].map((text) => text.trim()),
      ['6', 'a\nb\nc'],
    )
  })

  const namedMaps = procedure(/--from orders/)
  it('named maps are backed up, restored and revived', async () => {
    await type(namedMaps)
    await sees(hub, 'orders-2', 'o1', 'tea')
  })

  it('none is left out, and a lost hub takes at most three commands', () => {
    assert.deepEqual(
      [...procedures.values()].filter((lines) => !tested.has(lines)),
      [],
    )
    for (const lines of [withSecrets, withAdminKey, withRecoveryKey, withNetworkKey, withNothing])
      assert.ok(lines.length <= 3)
  })
})
