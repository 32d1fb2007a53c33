/**
 * Identical daemons behind one DNS name, as Kubernetes runs them: each has a network namespace, a new address and an empty
 * disk, and is replaced under writes. The name is in a file that each sees as its /etc/hosts. Needs root.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { bytes } from '../../../harness/daemons.ts'
import type { TestDaemon } from '../../../harness/daemons.ts'
import { hearsay } from '../../../harness/hearsay.ts'
import { Namespaces } from '../../../harness/network.ts'
import { permitted } from '../campaign.ts'
import { eventually } from '../timeouts.ts'
import type { PlainCluster } from './cluster.ts'
import type { Scenario } from './scenario.ts'

const NAME = 'fleet.test'
const PODS_MAX = 5
const WRITES_DURING_STOP = 10
/** Written before the first replacement. A ready daemon without it is empty. */
const FIRST_KEY = 'first'
const OWN_NAMES =
  'mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf && RESOLV_MULTI=on exec "$@"'

export const deployment: Scenario = {
  claim: 'each pod is replaced by one with a new name, leaves when it stops, and loses nothing',
  plant: 'no-drain',
  run: (cluster, rounds) => replacePods(cluster, rounds, false),
}

export const statefulSet: Scenario = {
  claim: 'each pod is replaced by an empty one with its name, and loses nothing',
  plant: 'no-drain',
  run: (cluster, rounds) => replacePods(cluster, rounds, true),
}

async function replacePods(cluster: PlainCluster, rounds: number, keepsNames: boolean) {
  const { fleet, stage } = cluster
  const pods = Math.min(cluster.options.count, PODS_MAX)
  const network = permitted(Namespaces.create(fleet, pods * (rounds + 1)))
  writeFileSync(path.join(fleet.dir, 'nsswitch.conf'), 'hosts: files\n')
  const running: TestDaemon[] = []

  const create = async (slot: number): Promise<TestDaemon> => {
    const index = fleet.daemons.length
    const { wrap = [], settings, ...options } = network.listeningOnAll(index)
    running[slot] = await cluster.create([], {
      ...options,
      wrap: [...wrap, 'sh', '-c', OWN_NAMES, fleet.dir],
      settings: {
        ...settings,
        name: `pod-${keepsNames ? slot : index}`,
        bootstrap: [`${NAME}:4001`],
        bootstrapExpect: pods,
        members: { leaveOnStop: !keepsNames },
      },
    })
    const lines = running.map(({ address }) => `${address.split('/')[2]} ${NAME}\n`)
    writeFileSync(path.join(fleet.dir, 'hosts'), lines.join(''))
    return running[slot]
  }

  for (let slot = 0; slot < pods; slot++) await create(slot)
  await cluster.join(running, { isFounder: true })
  for (const { name } of running) await stage.untilReady(name)
  await running[0]!.client.put(bytes(FIRST_KEY), bytes(''))
  await cluster.meshed()
  await cluster.untilYes(running[0]!, 'peers')

  for (let replaced = 0; replaced < pods * rounds; replaced++) {
    const old = running[replaced % pods]!
    const write = (): Promise<void> => stage.workload.write(cluster.client(old))
    await write()
    await Promise.all([
      ...Array.from({ length: WRITES_DURING_STOP }, write),
      cluster.discard(old, 'stop'),
    ])
    const pod = await create(replaced % pods)
    await cluster.join([pod])
    await stage.untilReady(pod.name)
    assert.ok((await pod.client.get(bytes(FIRST_KEY))).found, `${pod.name} is ready and empty`)
  }

  await cluster.settle()
  for (const pod of running) {
    await eventually(`${pod.name} to miss nobody`, async () => {
      const { members } = await pod.client.status()
      return members?.known === pods && members.missing === 0
    })
    for (const command of [['doctor'], ['get', FIRST_KEY, '--max-staleness', '0']]) {
      const { code, out, err } = await hearsay(pod, ...command)
      assert.equal(code, 0, `${command.join(' ')} on ${pod.name}: ${out}${err}`)
    }
  }
}
