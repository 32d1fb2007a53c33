/** What the steps share: a guest, a hub on the host, and the commands of the manual. */
import assert from 'node:assert/strict'
import type { Status } from '../../../../src/api/status.ts'
import { bytes, contents, until } from '../../../harness/daemons.ts'
import type { TestDaemon } from '../../../harness/daemons.ts'
import { blocksOf } from '../../../harness/terminals.ts'
import { HOST_ADDRESS } from './machine.ts'
import type { Machine } from './machine.ts'

export interface Site {
  vm: Machine
  hub: TestDaemon
  /** The text of the fleet's key file. */
  networkKey: string
}

/** Each `hearsay` takes 10 s in the guest, so most checks use this. */
export const REDIS = 'redis-cli -s /run/hearsay/hearsay-redis.sock'
export const CURL = 'curl -sf --unix-socket /run/hearsay/hearsay.sock'

/** The code block of `page` that contains `text`. */
export function fromManual(text: string, page = 'docs/operating/deploy.md'): string {
  const blocks = blocksOf(page).map(({ lines }) => lines.join('\n'))
  const block = blocks.find((one) => one.includes(text))
  assert.ok(block !== undefined, `${page} has no block with "${text}"`)
  return block
}

/** A script that writes a file. */
export function writing(file: string, text: string): string {
  return `cat > ${file} <<'END'\n${text.trimEnd()}\nEND`
}

/** The hub's address for the guest. */
export function addressOf(hub: TestDaemon): string {
  return hub.address.replace('127.0.0.1', HOST_ADDRESS)
}

export function property(vm: Machine, name: string): Promise<string> {
  return vm.run(`systemctl show --property ${name} --value hearsayd`)
}

export async function statusOf(vm: Machine): Promise<Status> {
  return JSON.parse(await vm.run(`${CURL} http://localhost/v1/status`)) as Status
}

export async function untilActive(vm: Machine): Promise<void> {
  await vm.until('the service to be active', 'systemctl is-active hearsayd')
}

export async function untilHubHas(hub: TestDaemon, key: string): Promise<void> {
  await until(`the hub to have ${key}`, async () => (await contents(hub.client)).has(key))
}

/** Writes `NAME/down` on the hub and `NAME/up` in the guest, and waits for both to replicate. */
export async function exchange({ vm, hub }: Site, name: string, redis = REDIS): Promise<void> {
  await hub.client.put(bytes(`${name}/down`), bytes(name))
  await vm.until("the hub's write", `[ "$(${redis} GET ${name}/down)" = ${name} ]`)
  assert.equal(await vm.run(`${redis} SET ${name}/up ${name}`), 'OK')
  await untilHubHas(hub, `${name}/up`)
}

/** Runs `check` while the hub is stopped, so that what the guest has comes from its own disk. */
export async function withoutHub({ hub }: Site, check: () => Promise<void>): Promise<void> {
  await hub.stop()
  await check()
  await hub.start()
}
