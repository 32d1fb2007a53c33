/** The arm64 archive under qemu-user, as a member beside a native daemon. */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import path from 'node:path'
import { bytes, converged } from '../../../harness/daemons.ts'
import type { ProcessCluster } from '../../../harness/daemons.ts'
import { WireClient } from '../../../harness/redis.ts'
import { tool } from './root-disk.ts'

export async function arm64(fleet: ProcessCluster, archive: string): Promise<void> {
  const tree = path.join(fleet.dir, 'tree')
  mkdirSync(tree)
  tool(tree, 'tar', '-xzf', archive, '--strip-components=1')
  const emulator = ['qemu-aarch64', '-cpu', 'cortex-a53', '-L', '/usr/aarch64-linux-gnu']
  const node = [...emulator, path.join(tree, 'node')]
  const hub = await fleet.start({ name: 'hub', settings: { networkKey: fleet.networkKey().file } })
  await hub.client.initRoster()
  const { ticket } = await hub.client.invite({ name: 'device', addresses: [hub.address] })
  const socket = path.join(fleet.dir, 'redis.sock')
  const device = await fleet.start({
    // `shift` drops the host's Node from the command.
    wrap: ['sh', '-c', `shift; exec ${node.join(' ')} "$@"`, 'sh'],
    program: path.join(tree, 'bin/hearsayd'),
    settings: { join: ticket, redis: { socket } },
  })
  await hub.client.put(bytes('down'), bytes('from x64'))
  await device.client.put(bytes('up'), bytes('from arm64'))
  await converged([hub, device])
  await hub.stop()
  await device.kill()
  await device.start()
  const get = [path.join(tree, 'bin/hearsay'), '--socket', device.socket, 'get', 'up']
  assert.equal(tool(tree, node[0]!, ...node.slice(1), ...get), 'from arm64')
  const redis = new WireClient(socket)
  const reply = await redis.ask('EVAL', "return redis.call('GET', KEYS[1])", 1, 'down')
  redis.end()
  assert.equal(reply.text, 'from x64')
  assert.deepEqual(await device.stop(), { code: 0, signal: null })
}
