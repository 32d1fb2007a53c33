/**
 * A good neighbour: what clients of a daemon notice while a new daemon copies its whole map.
 *
 * One client puts and gets, one request after the other with a pause in between. Each is a separate request, as applications
 * send them. There are four phases: from the start of the new daemon's process until it has everything; then quiet, while the
 * new daemon is a peer and gets the puts; then while another new daemon copies the same keys from a daemon of another fleet;
 * and then quiet again. "Ordinary" is the p99 of both quiet phases together: a daemon has peers, so the cost of sending them
 * the puts is ordinary.
 *
 * The new daemons stand for other machines: the daemon and its client always share one core, and the new daemons have the
 * others. But it is still one machine, and its disk is busy too. The copy from the other fleet ("beside") shows how much that
 * alone disturbs clients. Only what is above that is the cost of being copied from.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { Bench, Workload } from '../bench-run.ts'
import { besideAnotherMachine } from '../machine.ts'
import { metered, quantile } from '../meter.ts'
import type { Window } from '../meter.ts'
import { probeDuring } from '../probe.ts'
import type { Waits } from '../probe.ts'
import type { TestDaemon } from '../../../harness/daemons.ts'
import { HearsayNode, hearsay } from '../systems/hearsay.ts'
import type { HearsayCluster } from '../systems/hearsay.ts'
import { KEY_BYTES, allHold, fill, newPuts, value } from '../systems/system.ts'
import type { Put } from '../systems/system.ts'

const KEYS_TOUCHED = 1_000

const keyOf = (i: number): string => `t${String(i).padStart(KEY_BYTES - 1, '0')}`

function* touched(): Generator<Put> {
  for (let i = 0; i < KEYS_TOUCHED; i++) yield { key: keyOf(i), value: value(i) }
}

function touchDuring<T>({ client }: TestDaemon, work: () => Promise<T>): Promise<[Waits, T]> {
  const key = (i: number): Buffer => Buffer.from(keyOf(i % KEYS_TOUCHED))
  const requests = {
    put: (i: number) => client.put(key(i), value(i)),
    get: (i: number) => client.get(key(i)),
  }
  return probeDuring(requests, work)
}

async function prepare({ nodes }: HearsayCluster, keys: number): Promise<void> {
  const [node] = nodes as [HearsayNode]
  await fill(node, newPuts('n', keys))
  // All keys exist before the measurement, so that the map does not grow during it.
  await fill(node, touched())
}

/** A new daemon that will copy the map from the daemon of a fleet. */
async function newcomerOf(
  cluster: HearsayCluster,
  elsewhere: readonly string[],
): Promise<HearsayNode> {
  const settings = cluster.settings(cluster.nodes)
  return new HearsayNode(await cluster.fleet.create({ wrap: [...elsewhere], settings }))
}

/** How long requests to `daemon` take until the new daemon has `keys` keys. The new daemon continues to run. */
async function touchDuringPull(
  { daemon }: HearsayNode,
  newcomer: HearsayNode,
  keys: number,
): Promise<[Waits, Window]> {
  const [waits, { window }] = await touchDuring(daemon, () =>
    metered([daemon], async () => {
      newcomer.launch()
      await allHold([newcomer], keys)
    }),
  )
  return [waits, window]
}

function together(a: Waits, b: Waits): Waits {
  return { get: [...a.get, ...b.get], put: [...a.put, ...b.put] }
}

async function measure(
  bench: Bench,
  here: HearsayCluster,
  other: HearsayCluster,
  elsewhere: readonly string[],
): Promise<void> {
  const keys = bench.size(50_000, 1_000_000)
  const quietMs = bench.size(10_000, 30_000)
  const [daemon] = here.nodes as [HearsayNode]
  bench.progress(`neighbour  ${keys} keys are written, twice`)
  await prepare(other, keys)
  await prepare(here, keys)
  const quiet = async (): Promise<Waits> =>
    (await touchDuring(daemon.daemon, () => pause(quietMs)))[0]
  await bench.alternate(`${keys} keys`, [hearsay], async ({ note }) => {
    const held = (await daemon.keys())!
    const newcomer = await newcomerOf(here, elsewhere)
    const [during, window] = await touchDuringPull(daemon, newcomer, held)
    const quietFirst = await quiet()
    const newcomerBeside = await newcomerOf(other, elsewhere)
    const [beside, windowBeside] = await touchDuringPull(daemon, newcomerBeside, held)
    await newcomerBeside.stop()
    const ordinary = together(quietFirst, await quiet())
    await newcomer.stop()
    for (const kind of ['get', 'put'] as const) {
      const [usual, withOther, pulled] = [ordinary, beside, during].map((waits) =>
        quantile(waits[kind], 0.99),
      ) as [number, number, number]
      note(`${kind}: ordinary p99`, 'ms', usual)
      note(`${kind}: p99 beside a pull`, 'ms', withOther)
      note(`${kind}: p99 while it is pulled from`, 'ms', pulled)
      note(`${kind}: times the ordinary`, '', pulled / usual, '≤ 2')
      note(`${kind}: times that beside a pull`, '', pulled / withOther)
      note(`${kind}: longest while it is pulled from`, 'ms', Math.max(...during[kind]))
    }
    note('until the newcomer holds all', 's', window.seconds)
    note('until the one beside holds all', 's', windowBeside.seconds)
    note('CPU of the daemon that is pulled from', 's', window.cpuSeconds)
    note('requests while it is pulled from', '', during.get.length + during.put.length)
  })
}

/** Two fleets of one daemon each. The second runs on the other cores. */
async function withTwoFleets(
  elsewhere: readonly string[],
  work: (here: HearsayCluster, other: HearsayCluster) => Promise<void>,
): Promise<void> {
  const here = await hearsay.open(1)
  try {
    const other = await hearsay.open(1, {}, elsewhere)
    try {
      await work(here, other)
    } finally {
      await other.close()
    }
  } finally {
    await here.close()
  }
}

export const neighbourWorkload: Workload = {
  id: 'neighbour',
  title: 'clients of a daemon while a newcomer pulls its whole map',
  run: (bench) =>
    besideAnotherMachine((elsewhere) =>
      withTwoFleets(elsewhere, (here, other) => measure(bench, here, other, elsewhere)),
    ),
}
