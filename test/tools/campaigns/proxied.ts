/**
 * `npm run campaign -- proxied`: a device that can reach only an HTTP proxy joins by ticket through nginx, as a member and as a leaf.
 * nginx has the lines of docs/operating/networks.md. Needs root, openssl, nginx and tinyproxy.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { collectFindings } from '../../../src/cli/commands/doctor.ts'
import { certify } from '../../harness/certificates.ts'
import { bytes, converged, until } from '../../harness/daemons.ts'
import type { ProcessCluster, TestDaemon } from '../../harness/daemons.ts'
import { Namespaces } from '../../harness/network.ts'
import { program } from '../../harness/program.ts'
import { blocksOf } from '../../harness/terminals.ts'
import { campaign, NotPermitted, withFleet } from './campaign.ts'

const [HUB, PROXY, DEVICE, SERVER] = [0, 1, 2, 3]
const PASSWORD = 'open-sesame'
const LARGE_BYTES = 8 * 1024 * 1024

class Site {
  readonly #fleet: ProcessCluster
  readonly network: Namespaces
  readonly certificate: Parameters<typeof certify>[0]

  constructor(fleet: ProcessCluster) {
    const network = Namespaces.create(fleet, 4)
    if (typeof network === 'string') throw new NotPermitted(network)
    for (const other of [HUB, SERVER]) {
      network.partition(DEVICE, other)
      network.partition(other, DEVICE)
    }
    this.#fleet = fleet
    this.network = network
    this.certificate = { tlsCertFile: `${fleet.dir}/hub.crt`, tlsKeyFile: `${fleet.dir}/hub.key` }
    certify(this.certificate, this.hostOf(HUB), 'hub.example')
  }

  hostOf(machine: number): string {
    return this.network.options(machine).host!
  }

  /** Only the proxy knows the name of the hub. */
  startProxy(): Promise<() => Promise<void>> {
    const hosts = this.#write('hosts', `${this.hostOf(HUB)} hub.example\n`)
    const settings = `Port 3128\nTimeout 600\nConnectPort 443\nLogLevel Critical\nBasicAuth device ${PASSWORD}\n`
    const file = this.#write('tinyproxy.conf', settings)
    return this.#run(PROXY, 3128, `mount --bind ${hosts} /etc/hosts; exec tinyproxy -d -c ${file}`)
  }

  startNginx(): Promise<() => Promise<void>> {
    const { dir } = this.#fleet
    const manual = blocksOf('docs/operating/networks.md').find(
      ({ language }) => language === 'nginx',
    )!
    const lines = manual.lines.join('\n').replaceAll('/etc/ssl/', `${dir}/`)
    const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
      .map((name) => `${name}_temp_path ${dir}/nginx-${name};`)
      .join('\n')
    const settings = `daemon off; pid ${dir}/nginx.pid; events {} http { access_log off; ${temporary}\n${lines}\n}`
    const file = this.#write('nginx.conf', settings)
    return this.#run(HUB, 443, `exec nginx -e ${dir}/nginx.log -c ${file}`)
  }

  #write(name: string, text: string): string {
    const file = path.join(this.#fleet.dir, name)
    writeFileSync(file, text)
    return file
  }

  /** Resolves when the server listens, with the function that stops it. */
  async #run(machine: number, port: number, script: string): Promise<() => Promise<void>> {
    const [ip = '', ...wrap] = this.network.options(machine).wrap!
    const env = { PATH: `${process.env['PATH']}:/usr/sbin` }
    const child = spawn(ip, [...wrap, 'sh', '-ec', script], { env, stdio: 'inherit' })
    const exit = once(child, 'exit')
    const stop = async (): Promise<void> => {
      child.kill()
      await exit
    }
    this.#fleet.onClose(stop)
    await until(`port ${port} to open`, async () => {
      const probe = spawn(ip, [...wrap, 'bash', '-c', `: < /dev/tcp/127.0.0.1/${port}`])
      return (await once(probe, 'exit'))[0] === 0
    })
    return stop
  }
}

async function diagnosed(daemon: TestDaemon, cause: RegExp): Promise<void> {
  const finding = await until(`doctor to say ${cause}`, async () =>
    (await collectFindings(daemon.client)).find(({ text }) => cause.test(text)),
  )
  await until(`the log to say ${cause}`, () => cause.test(daemon.log))
  console.log(`doctor: ${finding.text}`)
}

async function run(fleet: ProcessCluster, old: string | undefined): Promise<void> {
  const site = new Site(fleet)
  const { network } = site
  const overTcp = `${site.hostOf(HUB)}:4001`
  const hub = await fleet.start({
    ...network.options(HUB),
    name: 'hub',
    settings: {
      networkKey: fleet.networkKey().file,
      listen: ['0.0.0.0:4001', 'ws://127.0.0.1:4002'],
      announce: [overTcp, 'wss://hub.example/hearsay'],
    },
  })
  await hub.client.initRoster()
  await site.startProxy()
  const stopNginx = await site.startNginx()

  const forServer = await hub.client.invite({ name: 'server', addresses: [overTcp] })
  const server = await fleet.start({
    ...network.options(SERVER),
    ...(old !== undefined && { program: path.resolve(old, 'bin/hearsayd') }),
    settings: { join: forServer.ticket },
  })
  const { ticket } = await hub.client.invite({ name: 'device' })
  const proxyWith = (password: string): string =>
    `HTTPS_PROXY=http://device:${password}@${site.hostOf(PROXY)}:3128`
  const wrap = [...network.options(DEVICE).wrap!, 'env', proxyWith('wrong')]
  const websocket = { tlsCaFile: site.certificate.tlsCertFile }
  const device = await fleet.create({ wrap, settings: { join: ticket, listen: [], websocket } })
  assert.match(await device.refused(), /the proxy \S+ answered 40[17]/)
  wrap.splice(-1, 1, proxyWith(PASSWORD))
  await device.start()
  const all = [hub, server, device]
  const exchange = async (name: string): Promise<void> => {
    await device.client.put(bytes(`up/${name}`), randomBytes(LARGE_BYTES))
    await server.client.put(bytes(`down/${name}`), randomBytes(LARGE_BYTES))
  }
  await exchange('first')
  await converged(all)
  const addresses = (await device.client.peers()).map(({ address }) => address)
  assert.match(addresses.join(), /^\/dns\/hub\.example\/tcp\/443\/tls\/ws[^,]*$/)
  console.log(`the device has joined through ${addresses.join()}`)

  await stopNginx()
  await exchange('without nginx')
  await diagnosed(device, /the proxy \S+ answered 5\d\d/)
  const stopNginxAgain = await site.startNginx()
  await converged(all)
  console.log('all have converged after the restart of nginx')

  await hub.kill()
  await exchange('without the hub')
  await diagnosed(device, /the web server answered 502/)
  await server.kill()
  await Promise.all([hub.start(), server.start()])
  await converged(all)
  console.log('all have converged after the restart of the hub and the server')
  assert.doesNotMatch(device.log, new RegExp(PASSWORD))
  assert.deepEqual(server.logged('"level":"error"'), [])
  if (old !== undefined) return

  const request = { name: 'pump', leaf: true, ownMap: true, bytesMax: 4 * LARGE_BYTES }
  const join = (await hub.client.invite(request)).ticket
  const leaf = await fleet.start({ wrap, settings: { join, websocket } })
  const own = leaf.client.map('own')
  await own.put(bytes('large'), randomBytes(LARGE_BYTES), { wait: 1, timeoutMs: 60_000 })
  await stopNginxAgain()
  await own.put(bytes('offline'), bytes('1'))
  await site.startNginx()
  await until('the reading of the leaf', async () => {
    return (await server.client.map('pump').get(bytes('offline'))).found
  })
  console.log('a leaf has joined, and has handed over its writes after a restart of nginx')
}

const { old } = program(
  'npm run campaign -- proxied',
  'Joins a device through an HTTP proxy and nginx.',
)
  .option('--old <dir>', 'a built older release, for the member that uses TCP')
  .parse()
  .opts<{ old?: string }>()

await campaign(async () => {
  await withFleet(
    () => 'the campaign',
    (fleet) => run(fleet, old),
  )
  return true
})
