/** The commands of docs/operating/setup.md, on machines of their own: network namespaces, one of them behind NAT. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import { existsSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { chromium } from 'playwright-core'
import { startWeb } from '../../../src/cli/web/server.ts'
import { ControlClient } from '../../../src/control/client/client.ts'
import { finished, Home } from '../../harness/cli.ts'
import type { Ran } from '../../harness/cli.ts'
import { bytes, PROJECT_ROOT, skipBecause, until } from '../../harness/daemons.ts'
import { ip } from '../../harness/network.ts'

const NAMES = ['machine1', 'router', 'pump'] as const
type Name = (typeof NAMES)[number]
const spaceOf = (name: Name): string => `hs${process.pid}-roster-${name}`

/** machine1 has no route to the network of the pump. Returns the reason if that is not possible here. */
function connectMachines(): string | undefined {
  const [machine1, router, pump] = NAMES.map(spaceOf) as [string, string, string]
  const ends = [
    [machine1, 'eth', '10.77.0.1'],
    [router, 'wan', '10.77.0.2'],
    [router, 'lan', '192.168.7.1'],
    [pump, 'eth', '192.168.7.2'],
  ]
  const commands = [
    ...NAMES.flatMap((name) => [
      `netns add ${spaceOf(name)}`,
      `-n ${spaceOf(name)} link set lo up`,
    ]),
    `link add eth netns ${machine1} type veth peer name wan netns ${router}`,
    `link add eth netns ${pump} type veth peer name lan netns ${router}`,
    ...ends.flatMap(([space, device, host]) => [
      `-n ${space} addr add ${host}/24 dev ${device}`,
      `-n ${space} link set ${device} up`,
    ]),
    `-n ${pump} route add default via 192.168.7.1`,
  ].map((command) => command.split(' '))
  const nat =
    'table ip nat { chain out { type nat hook postrouting priority 100; oifname wan masquerade; }; }'
  commands.push(
    ['netns', 'exec', router, 'sh', '-c', 'echo 1 > /proc/sys/net/ipv4/ip_forward'],
    ['netns', 'exec', router, 'nft', nat],
  )
  for (const command of commands) {
    const refusal = ip(...command)
    if (refusal !== undefined) return refusal
  }
  return undefined
}

const CHROMIUM = '/usr/bin/chromium'
const lack = existsSync(CHROMIUM) ? '' : ` (web UI skipped: there is no ${CHROMIUM})`

async function assertPageShows(socket: string): Promise<void> {
  if (lack !== '') return
  const web = await startWeb({ socketPath: socket }, 0)
  const browser = await chromium.launch({ executablePath: CHROMIUM })
  try {
    const page = await browser.newPage()
    await page.goto(web.link)
    const text = await page.locator('section.panel', { hasText: /^Roster/ }).innerText()
    assert.match(text, /router\s+Not confirmed[^]*spare\s+Invited[^]*pump-7\s+Removed/)
  } finally {
    await browser.close()
    await web.close()
  }
}

describe(`hearsay fleet${lack}`, () => {
  const home = new Home()
  const children: ChildProcessWithoutNullStreams[] = []
  const ends: Promise<Ran>[] = []

  after(async () => {
    for (const child of children) child.kill('SIGKILL')
    await Promise.all(ends)
    for (const name of NAMES) ip('netns', 'del', spaceOf(name))
    await home.close()
  })

  /** Types a line on a machine. Each has its own data directory, and no other setting. */
  function type(name: Name, line: string, variables = {}) {
    const bin = path.join(PROJECT_ROOT, 'bin')
    const PATH = [bin, path.dirname(process.execPath), process.env['PATH']].join(':')
    const env = { PATH, HOME: home.dir, HEARSAY_DATA: home.path(name), ...variables }
    const child = spawn('ip', ['netns', 'exec', spaceOf(name), ...line.split(' ')], { env })
    const end = finished(child)
    children.push(child)
    ends.push(end)
    return { end, stop: () => (child.kill('SIGTERM'), end) }
  }

  async function ok(name: Name, line: string): Promise<string> {
    const { code, out, err } = await type(name, line).end
    assert.equal(code, 0, `${line}: ${err}`)
    return out.trimEnd()
  }

  const clientOf = (name: Name) =>
    new ControlClient({ socketPath: home.path(`${name}/hearsay.sock`) })

  async function run(name: Name, line: string, variables = {}) {
    const daemon = type(name, line, variables)
    const failed = daemon.end.then(({ err }) => assert.fail(`${line}: ${err}`))
    await Promise.race([until(`${name} to run`, () => clientOf(name).id()), failed])
    return daemon
  }

  it('adds machines to the cluster and removes them, including machines behind NAT', async function () {
    const refusal = connectMachines()
    if (refusal !== undefined) skipBecause(this, refusal)
    const keyless = await run('machine1', 'hearsayd')
    await clientOf('machine1').put(bytes('color'), bytes('blue'))
    await keyless.stop()
    const first = await run('machine1', 'hearsayd --init')

    const line = await ok('machine1', 'hearsay fleet invite pump-7')
    const ticket = line.replace('hearsayd --join ', '')
    const pump = await run('pump', line)
    await until(
      'the key to arrive',
      async () => (await clientOf('pump').getAll(bytes('color'))).entry,
    )
    assert.equal(await ok('pump', 'hearsay get color'), 'blue')
    const [link] = await clientOf('machine1').peers()
    assert.deepEqual([link?.name, link?.address.split('/')[2]], ['pump-7', '10.77.0.2'])

    const used = await type('router', 'hearsayd', { HEARSAY_JOIN: ticket }).end
    assert.deepEqual(
      [used.code, /used already.*TICKET_REFUSED/.test(used.err)],
      [1, true],
      used.err,
    )
    const misplaced = await type('router', `hearsayd --bootstrap ${ticket}`).end
    const file = home.path('ticket')
    const forRouter = await clientOf('machine1').invite({ name: 'router' })
    writeFileSync(file, `hearsayd --join ${forRouter.ticket}\n`)
    const joined = await run('router', `hearsayd --join-file ${file}`)
    await until('the receipt of the router', async () =>
      (await clientOf('machine1').roster()).members.every((member) => member.joined),
    )
    await joined.stop()
    await clientOf('machine1').invite({ name: 'spare' })

    const reinstalled = await type('machine1', 'hearsay fleet invite pump-7').end
    const advised =
      /pump-7 is a member already[^]*"hearsay remove --revoke --keep-tickets (\w+)"/.exec(
        reinstalled.err,
      )
    assert.equal(
      await ok('machine1', 'hearsay remove --ticket pump-7'),
      'revoked 1 ticket of pump-7',
    )
    await clientOf('machine1').invite({ name: 'pump-7' })

    const waited = await type('machine1', `hearsay remove --revoke ${advised![1]} --timeout 1s`).end
    assert.deepEqual([waited.code, waited.out], [5, 'revoked 1 ticket of pump-7\nremoved pump-7\n'])
    assert.match(waited.err, /not confirmed yet by router,/)
    for (const command of ['members', 'doctor']) {
      const { out } = await type('machine1', `hearsay ${command}`).end
      assert.match(
        out,
        /invited: spare \(expires in [^]*removed: pump-7[^]*not confirmed by: router/,
      )
    }
    await assertPageShows(home.path('machine1/hearsay.sock'))
    const router = await run('router', 'hearsayd')
    const confirmed = await ok('machine1', 'hearsay remove --revoke pump-7 --timeout 60s')
    assert.equal(confirmed, 'removed pump-7; every member has confirmed')
    await until('the pump to know why', async () =>
      (await clientOf('pump').members()).some(({ reason }) => reason?.includes('was removed')),
    )

    const runs = [
      used,
      misplaced,
      ...(await Promise.all([first, pump, joined, router].map((one) => one.stop()))),
    ]
    for (const { out, err } of runs) {
      for (const one of [ticket, forRouter.ticket])
        assert.ok(!(out + err).includes(one.slice(25, 55)), out + err)
    }
  })
})
