/** `npm run campaign -- remote`: a Python program in a network namespace of its own uses the HTTP port of a fleet of two. Needs root. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { certify } from '../../harness/certificates.ts'
import { utf8 } from '../../harness/control.ts'
import { PROJECT_ROOT, until } from '../../harness/daemons.ts'
import type { ProcessCluster, TestDaemon } from '../../harness/daemons.ts'
import { Namespaces } from '../../harness/network.ts'
import { program } from '../../harness/program.ts'
import { campaign, NotPermitted, withFleet } from './campaign.ts'

const CLIENT = path.join(PROJECT_ROOT, 'test/tools/campaigns/remote/client.py')
const PORT = 7480
/** Fewer than the silent connections that the client opens. */
const OPEN_FILES_MAX = 512

program('npm run campaign -- remote', 'Uses the HTTP port from another machine, over TLS.').parse()

async function run(fleet: ProcessCluster): Promise<void> {
  const network = Namespaces.create(fleet, 3)
  if (typeof network === 'string') throw new NotPermitted(network)
  const { host = '', wrap = [] } = network.options(0)
  const at = (name: string): string => path.join(fleet.dir, name)
  const token = randomBytes(32).toString('hex')
  for (const name of ['daemon.token', 'client.token'])
    writeFileSync(at(name), token, { mode: 0o600 })
  const tls = { tlsCertFile: at('tls.crt'), tlsKeyFile: at('tls.key') }
  certify(tls, host)
  const tokens = JSON.stringify([{ file: at('daemon.token'), access: 'write' }])
  const serving = {
    host,
    wrap: [...wrap, 'prlimit', `--nofile=${OPEN_FILES_MAX}`],
    settings: { http: { listen: `0.0.0.0:${PORT}`, tokens, ...tls } },
  }
  const [server, peer] = (await fleet.startMany(2, { networkKey: fleet.networkKey().file }, (i) =>
    i === 0 ? serving : network.options(i),
  )) as [TestDaemon, TestDaemon]

  const replicate = async (key: string): Promise<void> => {
    await peer.client.put(utf8(key), utf8('on'))
    await until(`${key} arrives`, async () => (await server.client.get(utf8(key))).found)
  }
  const steps: Record<string, () => Promise<void> | void> = {
    async restart() {
      await server.restart()
      await replicate('alarms/missed')
    },
    async crowded() {
      await replicate('alarms/replicated')
      const { clients, rejectedConnections } = (await server.client.status()).http!
      assert.ok(clients < OPEN_FILES_MAX / 2 && rejectedConnections > 0)
      console.log(`${clients} connections are open, and ${rejectedConnections} made room`)
    },
    revoke: () => writeFileSync(at('daemon.token'), randomBytes(32).toString('hex')),
  }
  const [command = '', ...args] = network.options(2).wrap ?? []
  const own = [`https://${host}:${PORT}`, tls.tlsCertFile, at('client.token')]
  const client = spawn(command, [...args, 'python3', '-I', '-S', CLIENT, ...own], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  fleet.onClose(() => void client.kill())
  const exited = once(client, 'exit')
  for await (const step of createInterface(client.stdout)) {
    await steps[step]!()
    client.stdin.write('\n')
  }
  assert.deepEqual(await exited, [0, null])
  assert.deepEqual(server.logged(token), [])
}

await campaign(async () => {
  await withFleet(() => 'the Python program', run)
  console.log('it wrote, queried, resumed its watch after a restart, and lost it with its token')
  return true
})
