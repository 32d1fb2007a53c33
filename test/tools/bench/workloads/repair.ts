/**
 * Repair between two daemons without gossip. Among many equal keys, 10 were changed, or 10 were changed and 10 deleted.
 *
 * Wire bytes are what the loopback device carried from the repair request until the daemons agree.
 * A restart drops the removal log, so afterwards only range reconciliation finds the deletes.
 */
import type { Notes, Workload } from '../bench-run.ts'
import { metered } from '../meter.ts'
import { digestText } from '../../../harness/daemons.ts'
import type { TestDaemon } from '../../../harness/daemons.ts'
import { hearsay } from '../systems/hearsay.ts'
import type { HearsayCluster } from '../systems/hearsay.ts'
import {
  KEY_BYTES,
  PAIR_BYTES,
  allHold,
  fill,
  newPuts,
  value,
  waitFor,
  writeAll,
} from '../systems/system.ts'

/** Without gossip and without the timer, only the measured repair changes something. */
const SILENT = { gossip: { enabled: false }, repair: { interval: '1h', bytesPerSecond: '1024MiB' } }
const CHANGED = 10
const REPAIRS_MAX = 100
/** The range comparison treats the writes of the last seconds separately. So the measurement begins only after this time. */
const SETTLE_MS = 6_000
/** A repair that is in progress sends something within this time. */
const REST_MS = 500
const keyOf = (i: number): string => `e${String(i).padStart(KEY_BYTES - 1, '0')}`

interface Repair {
  wireBytes: number
  rounds: number
  seconds: number
  sessions: number
  keysByRangeStep: number
  cpuSeconds: number
}

async function agree(one: TestDaemon, other: TestDaemon): Promise<boolean> {
  const [a, b] = await Promise.all([one.client.status(), other.client.status()])
  return digestText(a) === digestText(b)
}

async function repairUntilEqual({ nodes }: HearsayCluster): Promise<Repair> {
  const [answerer, asker] = nodes.map(({ daemon }) => daemon) as [TestDaemon, TestDaemon]
  let rounds = 0
  let sessions = 0
  let keysByRangeStep = 0
  const { window } = await metered(nodes, async () => {
    do {
      if (++sessions > REPAIRS_MAX) throw new Error('repairs do not end the difference')
      const [receipt] = await asker.client.repair(answerer.peerId)
      rounds += receipt!.rounds
      keysByRangeStep += receipt!.keysByRangeStep
    } while (!(await agree(asker, answerer)))
  })
  return {
    wireBytes: window.wireBytes,
    rounds,
    sessions,
    keysByRangeStep,
    seconds: window.seconds,
    cpuSeconds: window.cpuSeconds,
  }
}

/** Waits until the two daemons send nothing to each other. */
async function atRest({ nodes }: HearsayCluster): Promise<void> {
  let before = NaN
  await waitFor('silence', async () => {
    await new Promise((resolve) => setTimeout(resolve, REST_MS))
    const { transport } = await nodes[0]!.daemon.client.status()
    const silent = transport.messagesReceived === before
    before = transport.messagesReceived
    return silent
  })
}

/** Changes keys from number `from` on, and deletes the next `deletes` keys. */
async function differ(
  { nodes }: HearsayCluster,
  from: number,
  deletes: number = CHANGED,
): Promise<void> {
  const writer = await nodes[0]!.writer()
  const changes = Array.from({ length: CHANGED }, (_, i) => ({
    key: keyOf(from + i),
    value: value(from + i + 1),
  }))
  await writeAll(writer, changes, 1)
  for (let i = 0; i < deletes; i++) await writer.delete(keyOf(from + CHANGED + i))
  await writer.close()
}

function tell(note: Notes, what: string, repair: Repair, goal?: string): void {
  note(`${what}: wire bytes`, 'B', repair.wireBytes, goal)
  note(`${what}: rounds`, '', repair.rounds)
  note(`${what}: sessions`, '', repair.sessions)
  note(`${what}: keys named by the range step`, '', repair.keysByRangeStep)
  note(`${what}: time`, 'ms', repair.seconds * 1000)
  note(`${what}: CPU of both`, 's', repair.cpuSeconds)
}

/** Restarts the daemon that is asked. Returns the wire bytes of the new connection. */
async function reconnect({ nodes }: HearsayCluster): Promise<number> {
  const daemons = nodes.map(({ daemon }) => daemon)
  const { window } = await metered([], async () => {
    await daemons[0]!.stop()
    daemons[0]!.launch()
    await waitFor('the link', async () => {
      const peer = await daemons[1]!.peer(daemons[0]!).catch(() => undefined)
      return peer?.lastDigest !== undefined
    })
  })
  return window.wireBytes
}

export const repairWorkload: Workload = {
  id: 'repair',
  title: `repair of ${CHANGED} changed and ${CHANGED} deleted keys among equal ones, two daemons`,
  async run(bench) {
    const payload = CHANGED * PAIR_BYTES
    for (const keys of bench.size([20_000], [20_000, 100_000, 1_000_000])) {
      const cluster = await hearsay.open(2, SILENT)
      try {
        bench.progress(`repair  ${keys} keys are written`)
        await fill(cluster.nodes[0]!, newPuts('e', keys))
        await allHold(cluster.nodes.slice(0, 1), keys)
        await repairUntilEqual(cluster)
        await atRest(cluster)
        let next = 0
        await bench.alternate(`${keys} keys`, [hearsay], async ({ note }) => {
          tell(note, 'equal maps', await repairUntilEqual(cluster))
          const above = `≤ ${payload} + 4,096`
          await differ(cluster, next, 0)
          next += CHANGED
          tell(note, 'only changes', await repairUntilEqual(cluster), above)
          await differ(cluster, next)
          next += 2 * CHANGED
          tell(note, 'removals known', await repairUntilEqual(cluster), above)
          await differ(cluster, next)
          next += 2 * CHANGED
          await settle()
          note('connecting again, with the pull: wire bytes', 'B', await reconnect(cluster))
          const wiped = await repairUntilEqual(cluster)
          tell(note, 'removals forgotten, after the pull', wiped, '≤ 20,480')
        })
      } finally {
        await cluster.close()
      }
    }
  },
}

function settle(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, SETTLE_MS))
}
