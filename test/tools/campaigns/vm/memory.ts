/** The daemon survives every load of `memory-load.ts` under a limit that the kernel enforces. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { copyFileSync } from 'node:fs'
import path from 'node:path'
import { bytes } from '../../../harness/daemons.ts'
import type { Machine } from './machine.ts'
import type { Outcomes } from './memory-load.ts'
import { DROP_INS } from './service.ts'
import { exchange, property, REDIS, statusOf, untilHubHas, writing } from './site.ts'
import type { Site } from './site.ts'

const CGROUP = '/sys/fs/cgroup/system.slice/hearsayd.service'
const SOCKETS = '/run/hearsay/hearsay.sock /run/hearsay/hearsay-redis.sock'
const EXPECTED = new Set(['ok', 'refused', 'MEMORY_FULL', 'OVERLOADED'])
const PEER_VALUES = 3
const MAP_BYTES_MIN = 30_000_000

export function prepareMemory(dir: string): void {
  copyFileSync(new URL('memory-load.js', import.meta.url), path.join(dir, 'memory-load.mjs'))
}

/** Restarts the service under `MemoryMax`. `more` is a further line for the unit. */
export async function limitMemory(vm: Machine, max: string, more = ''): Promise<void> {
  const unit = `[Service]\nMemoryMax=${max}\nMemorySwapMax=0\n${more}`
  const limit = writing(`${DROP_INS}/memory.conf`, unit)
  await vm.run(`mkdir -p ${DROP_INS}\n${limit}\nsystemctl daemon-reload`)
  await vm.run('systemctl restart hearsayd')
}

export async function assertNoOomKill(vm: Machine): Promise<void> {
  assert.match(await vm.run(`cat ${CGROUP}/memory.events`), /^oom_kill 0$/m)
}

export async function memory(site: Site): Promise<void> {
  const { vm, hub } = site
  // The load fills the memory with large values, which would otherwise fill the disk.
  await limitMemory(vm, '256M', 'Environment=HEARSAY_STORE_VALUES_ON_DISK=false')
  const pid = await property(vm, 'MainPID')
  await exchange(site, 'before-memory')

  const load = vm.run(`/usr/lib/hearsay/node /mnt/memory-load.mjs ${SOCKETS}`)
  const writeOnPeer = async (): Promise<void> => {
    await untilHubHas(hub, 'began')
    for (let key = 0; key < PEER_VALUES; key++)
      await hub.client.put(bytes(`peer/${key}`), randomBytes(16_000_000))
  }
  const [printed] = await Promise.all([load, writeOnPeer()])
  console.log(printed)
  const outcomes = JSON.parse(printed) as Outcomes
  for (const [kind, counts] of Object.entries(outcomes))
    for (const outcome of Object.keys(counts))
      assert.ok(EXPECTED.has(outcome), `${kind}: ${outcome}`)
  for (const kind of ['document', 'fill', 'filter'])
    assert.ok('ok' in outcomes[kind]!, `every ${kind} was refused`)
  await assertNoOomKill(vm)
  assert.equal(await property(vm, 'MainPID'), pid)
  const { mapBytes } = (await statusOf(vm)).memory
  assert.ok(mapBytes > MAP_BYTES_MIN, `stalled clients have stopped the map at ${mapBytes} bytes`)

  for (let key = 0; key < PEER_VALUES; key++) await hub.client.delete(bytes(`peer/${key}`))
  await vm.run(`${REDIS} FLUSHALL`)
  await vm.until('room for a write', `[ "$(${REDIS} SET memory/room 1)" = OK ]`)
  await exchange(site, 'memory')
}
