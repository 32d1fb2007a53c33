/**
 * A fleet that has just started, and one that has worked for ten minutes. Users meet both.
 *
 * "Just started": each repetition opens new fleets. "After work": one fleet of each system and size is opened, all of them work
 * lightly side by side, and then all repetitions measure these same fleets. Those that wait for their turn use about a tenth of two
 * cores. `writes.ts` and the files of `measurements` explain the figures. The goals are ratios of the medians, because ratios depend least on the machine.
 *
 * Memory: of each daemon of one fleet, after a rest in which V8 gives back what only a busy moment needed.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { Bench, Turn, Workload } from '../bench-run.ts'
import { workLightly } from '../light-work.ts'
import { residentMiB } from '../machine.ts'
import { hearsay } from '../systems/hearsay.ts'
import { allHold, fill, newPuts } from '../systems/system.ts'
import type { Cluster, System } from '../systems/system.ts'
import { measureWrites } from './writes.ts'
import { measurePropagation } from '../measurements/propagation.ts'
import { measureConvergence } from '../measurements/convergence.ts'
import { measureCatchUp } from '../measurements/catch-up.ts'

const YOUNG = 'just started'
/** Of the fleet whose memory is measured. */
const FULL_NODES = 3

interface Step {
  setting: string
  nodes: number
  measure: (cluster: Cluster, turn: Turn) => Promise<void>
  /** A figure, and the goals for its ratio to that of other systems. */
  goal: { figure: string; times: Record<string, string> }
}

function stepsOf(bench: Bench): Step[] {
  const [single, many] = bench.size([500, 10_000], [5_000, 50_000])
  const puts = bench.size(60, 200)
  const missed = bench.size(5_000, 20_000)
  return [
    {
      setting: 'a put on 5 nodes',
      nodes: 5,
      measure: (cluster, turn) => measurePropagation(cluster, turn, puts),
      goal: { figure: 'p50 to the last', times: { etcd: '≤ 1', 'NATS KV': '≤ 1.9' } },
    },
    {
      setting: '10000 keys on 5 nodes',
      nodes: 5,
      measure: (cluster, turn) => measureConvergence(cluster, turn, 10_000),
      goal: { figure: 'until all have all', times: { 'NATS KV': '≥ 1.5' } },
    },
    {
      setting: 'one node',
      nodes: 1,
      measure: async (cluster, turn) => void (await measureWrites(cluster, turn, single, many)),
      goal: { figure: 'one in flight', times: { etcd: '≥ 2' } },
    },
    {
      setting: `${missed} keys missed`,
      nodes: 3,
      measure: (cluster, turn) => measureCatchUp(cluster, turn, missed),
      goal: { figure: 'until it holds all', times: { 'NATS KV': '≤ 1' } },
    },
  ]
}

/** Fleets that stay open: one of each size for each system. */
class Fleets {
  readonly #open = new Map<string, Cluster>()

  async open(system: System, nodes: number): Promise<void> {
    this.#open.set(`${system.name} ${nodes}`, await system.open(nodes))
  }

  of(system: System, nodes: number): Cluster {
    return this.#open.get(`${system.name} ${nodes}`)!
  }

  get all(): Cluster[] {
    return [...this.#open.values()]
  }

  async close(): Promise<void> {
    await Promise.all(this.all.map((cluster) => cluster.close()))
  }
}

async function measureYoung(bench: Bench, systems: System[], steps: Step[]): Promise<void> {
  for (const { setting, nodes, measure } of steps) {
    await bench.alternate(`${setting}, ${YOUNG}`, systems, async (turn) => {
      const cluster = await turn.system.open(nodes)
      try {
        await measure(cluster, turn)
      } finally {
        await cluster.close()
      }
    })
  }
}

/** Opens a fleet that holds many keys. */
async function openFull(keys: number): Promise<Cluster> {
  const cluster = await hearsay.open(FULL_NODES)
  await fill(cluster.nodes[0]!, newPuts('full-', keys))
  await allHold(cluster.nodes, keys)
  return cluster
}

export const ageWorkload: Workload = {
  id: 'age',
  title: 'fleets that have just started, and fleets that have worked',
  async run(bench) {
    const minutes = bench.size(0.1, 10)
    const restMs = bench.size(1_000, 30_000)
    const keys = bench.size(10_000, 100_000)
    const old = `after ${minutes} minutes of work`
    const systems: System[] = [hearsay, ...bench.rivals]
    const steps = stepsOf(bench)
    await measureYoung(bench, systems, steps)

    const fleets = new Fleets()
    try {
      bench.progress('age  all fleets are opened')
      for (const system of systems) {
        for (const nodes of new Set(steps.map((step) => step.nodes))) {
          await fleets.open(system, nodes)
        }
      }
      const full = await openFull(keys)
      const memory = async (age: string): Promise<void> => {
        await pause(restMs)
        const note = bench.notes(`${keys} keys, ${age}`)
        for (const { pid } of full.nodes) note('memory', 'MiB', residentMiB(pid), '≤ 140')
      }
      try {
        await memory(YOUNG)
        bench.progress(`age  all work lightly for ${minutes} minutes`)
        const all = [...fleets.all, full]
        await Promise.all(all.map((cluster) => workLightly(cluster, minutes * 60_000)))
        await memory(old)
      } finally {
        await full.close()
      }
      for (const { setting, nodes, measure } of steps) {
        await bench.alternate(`${setting}, ${old}`, systems, (turn) =>
          measure(fleets.of(turn.system, nodes), turn),
        )
      }
    } finally {
      await fleets.close()
    }

    for (const { setting, goal } of steps) {
      for (const [than, wanted] of Object.entries(goal.times)) {
        for (const age of [YOUNG, old]) {
          bench.compare(`${setting}, ${age}`, goal.figure, than, wanted)
        }
      }
    }
  },
}
