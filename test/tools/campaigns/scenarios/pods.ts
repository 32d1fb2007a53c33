/**
 * Identical daemons behind one DNS name, as Kubernetes runs them: each has a network namespace, a new address and an empty
 * disk, and is replaced under writes. The name is in a file that each sees as its /etc/hosts. Needs root.
 */
import assert from 'node:assert/strict'
import { rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { bytes, converged, until } from '../../../harness/daemons.ts'
import type { ProcessCluster, TestDaemon } from '../../../harness/daemons.ts'
import { profileSettings } from '../../../harness/default-settings.ts'
import { hearsay } from '../../../harness/hearsay.ts'
import { Ledger } from '../../../harness/ledger.ts'
import { Namespaces } from '../../../harness/network.ts'
import { NotPermitted } from '../campaign.ts'
import { Load } from '../load.ts'
import { eventually, TIMEOUT_MS } from '../timeouts.ts'

const NAME = 'fleet.test'
const WRITE_PAUSE_MS = 20
/** Written before the first replacement. A ready daemon without it is empty. */
const FIRST_KEY = bytes('first')
const OWN_NAMES =
  'mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf && RESOLV_MULTI=on exec "$@"'

export interface PodPlan {
  pods: number
  rounds: number
  /** A StatefulSet: the successor has the name of its pod. Otherwise each has a new name, and leaves when it stops. */
  keepsNames: boolean
}

/** Returns the number of acknowledged writes. */
export async function replacePods(
  fleet: ProcessCluster,
  { pods, rounds, keepsNames }: PodPlan,
): Promise<number> {
  const network = Namespaces.create(fleet, pods * (rounds + 1))
  if (typeof network === 'string') throw new NotPermitted(network)
  const networkKey = fleet.networkKey().file
  writeFileSync(path.join(fleet.dir, 'nsswitch.conf'), 'hosts: files\n')
  const [ledger, load] = [new Ledger(), new Load()]
  fleet.onClose(() => load.stopAll())
  const running: TestDaemon[] = []

  const create = async (slot: number): Promise<TestDaemon> => {
    const index = fleet.daemons.length
    const { wrap = [], settings, ...options } = network.listeningOnAll(index)
    running[slot] = await fleet.create({
      ...options,
      name: `pod-${keepsNames ? slot : index}`,
      wrap: [...wrap, 'sh', '-c', OWN_NAMES, fleet.dir],
      settings: {
        ...profileSettings('default'),
        ...settings,
        networkKey,
        bootstrap: [`${NAME}:4001`],
        bootstrapExpect: pods,
        members: { leaveOnStop: !keepsNames },
      },
    })
    const lines = running.map(({ address }) => `${address.split('/')[2]} ${NAME}\n`)
    writeFileSync(path.join(fleet.dir, 'hosts'), lines.join(''))
    return running[slot]
  }
  const ready = (pod: TestDaemon): Promise<unknown> =>
    until(`${pod.name} to be ready`, async () => (await pod.client.ready()).ready, {
      waitMs: TIMEOUT_MS,
    })
  let keys = 0
  const write = (pod: TestDaemon): void =>
    load.start(
      pod,
      () => ledger.putOwn(pod.client, `key-${keys++}`),
      () => WRITE_PAUSE_MS,
    )

  for (let slot = 0; slot < pods; slot++) await create(slot)
  await Promise.all(running.map((pod) => pod.start()))
  await Promise.all(running.map(ready))
  await ledger.putOwn(running[0]!.client, String(FIRST_KEY))
  await converged(running, { waitMs: TIMEOUT_MS })
  for (const pod of running) write(pod)

  for (let replaced = 0; replaced < pods * rounds; replaced++) {
    const old = running[replaced % pods]!
    // Its writer goes on during the stop.
    assert.deepEqual(await old.stop(), { code: 0, signal: null })
    await load.stop(old)
    rmSync(old.data, { recursive: true })
    const pod = await (await create(replaced % pods)).start()
    await ready(pod)
    assert.ok((await pod.client.get(FIRST_KEY)).found, `${pod.name} is ready and empty`)
    write(pod)
  }

  await load.stopAll()
  await converged(running, { waitMs: TIMEOUT_MS })
  for (const pod of running) {
    await ledger.checkOf(pod.client, pod.name, () => true)
    await eventually(`${pod.name} to miss nobody`, async () => {
      const { members } = await pod.client.status()
      return members?.known === pods && members.missing === 0
    })
    for (const command of [['doctor'], ['get', String(FIRST_KEY), '--max-staleness', '0']]) {
      const { code, out, err } = await hearsay(pod, ...command)
      assert.equal(code, 0, `${command.join(' ')} on ${pod.name}: ${out}${err}`)
    }
  }
  return ledger.acknowledged
}
