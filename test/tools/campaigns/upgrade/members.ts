/**
 * The upgrade of four members. A fleet of 0.1.0 and 0.2.0 switches to format 2 at the end; then an
 * old daemon is rejected, and joins with its data once it is upgraded. Later releases have that
 * format throughout, and also sorted sets and lists.
 */
import assert from 'node:assert/strict'
import { isAtLeast } from '../../../compat/released/releases.ts'
import { bytes, converged, until } from '../../../harness/daemons.ts'
import type { ProcessCluster, TestDaemon } from '../../../harness/daemons.ts'
import { built, upgrade } from './builds.ts'
import type { Plan } from './builds.ts'
import { checkAll, Clients, redisOf, TTL_S } from './clients.ts'

async function formatOf(daemon: TestDaemon): Promise<number> {
  return (await daemon.client.status()).format?.active ?? 1
}

export async function upgradeMembers(
  fleet: ProcessCluster,
  plan: Plan,
  isStar: boolean,
): Promise<number> {
  const { old, transactions } = plan
  const hasFormat2 = isAtLeast(old, '0.3.0')
  const networkKey = fleet.networkKey().file
  const hub = await fleet.start({ name: 'a', program: built(plan), settings: { networkKey } })
  const settings = {
    networkKey,
    bootstrap: [hub.address],
    ...(isStar ? { allow: [hub.peerId] } : {}),
  }
  const join = (name: string, release: string): Promise<TestDaemon> =>
    fleet.start({ name, program: built(plan, release), settings })
  const [b, c, oldest] = [
    await join('b', old),
    await join('c', old),
    await join('d', hasFormat2 ? old : '0.1.0'),
  ]
  const expiresAt = Date.now() + TTL_S * 1_000
  await oldest.client.put(bytes('lease'), bytes('d'), { expiresAt })
  const all = [hub, b, c, oldest]
  // Release 0.1.0 has no Redis socket.
  const clients = [hub, b, c].map((daemon) => new Clients(daemon, hasFormat2))
  const work = (except?: TestDaemon, during?: Promise<void>): Promise<unknown> =>
    Promise.all(
      clients
        .filter(({ daemon }) => daemon !== except)
        .map((one) => one.work(transactions, during)),
    )
  const switched = async (): Promise<void> => {
    for (const one of all)
      await until(`${one.name} to switch`, async () => (await formatOf(one)) === 2)
  }
  if (hasFormat2) await switched()
  await work()
  for (const daemon of [b, hub, oldest, c]) {
    for (const one of all)
      assert.equal(await formatOf(one), hasFormat2 ? 2 : 1, `the format of ${one.name}`)
    const upgrading = upgrade(daemon)
    await Promise.all([upgrading, work(daemon, upgrading)])
    await work()
  }
  await switched()
  await work()

  const late = await join('late', old)
  await late.client.put(bytes('late'), bytes('e'), { expiresAt })
  if (hasFormat2) await converged([...all, late])
  else {
    for (const one of [hub, late])
      await until(`${one.name} to say why`, () => one.logged('UNKNOWN_VERSION').length > 0)
  }
  await upgrade(late)
  await converged([...all, late])

  let done = 0
  for (const daemon of [...all, late]) {
    done = await checkAll(daemon, clients)
    const redis = redisOf(daemon)
    for (const key of ['lease', 'late']) assert.equal(await redis.pexpiretime(key), expiresAt)
    redis.disconnect()
  }
  return done
}
