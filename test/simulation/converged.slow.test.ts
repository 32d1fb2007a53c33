/**
 * "Has the fleet converged?" is asked to any daemon repeatedly while every possible fault happens. No yes may be a
 * lie. `SEEDS` and `SEED` choose the number of fleets, and the first one.
 */
import assert from 'node:assert/strict'
import type { LocalMutation } from '../../src/core/data-types/write/put-delete.ts'
import { ConvergeCheck } from '../harness/converge-check.ts'
import { binary, SimCluster, SETTINGS } from '../harness/fleet.ts'
import type { SimNode } from '../harness/fleet.ts'
import { Seeded } from '../harness/seeded.ts'
import { SCALE } from '../harness/scale.ts'

const SEEDS = 20 * SCALE
const FIRST_SEED = Number(process.env['SEED'] ?? 1)
const STEPS = 250
const HISTORY_LINES = 60
/** Unproven removals above this number are held back for a while. It is small, so that this happens. */
const REMOVALS_MAX = 3

/** In a circle of six, each daemon is linked with its two neighbours. A smaller fleet is a row. */
function nearby(a: SimNode, b: SimNode): boolean {
  const apart = Math.abs(a.index - b.index)
  return apart === 1 || apart === 5
}

class Run {
  readonly fleet: SimCluster
  readonly check: ConvergeCheck
  readonly #draw: Seeded
  readonly #faultChance: number
  readonly #pauseMs: number

  constructor(seed: number) {
    this.#draw = new Seeded(seed, 'converged')
    const draw = this.#draw
    this.#faultChance = draw.pick([0, 0.02, 0.1])
    this.#pauseMs = draw.pick([3, 30, 300])
    const guarded = draw.chance(0.2)
    const repair = { ...SETTINGS.repair, ...(guarded ? { removalsMax: REMOVALS_MAX } : {}) }
    this.fleet = new SimCluster({
      seed,
      nodes: draw.int(2, 6),
      // Half of the fleets are not completely linked: a ring, with neighbours of neighbours.
      ...(draw.chance(0.5) ? { topology: nearby } : {}),
      settings: { ...SETTINGS, repair: { ...repair, removalHold: 20_000 } },
      faults: {
        linkDelay: [1, draw.pick([3, 40])],
        linkReset: draw.pick([0, 0.002]),
        gossipDelay: [1, draw.pick([20, 2_000])],
        gossipLoss: draw.pick([0, 0.2, 0.7]),
        gossipDuplicate: 0.1,
        commitTime: [0, draw.pick([2, 30])],
      },
    })
    this.check = new ConvergeCheck(this.fleet)
    this.fleet.startAll()
  }

  work(): void {
    const draw = this.#draw
    for (let step = 0; step < STEPS; step++) {
      const node = draw.pick(this.fleet.nodes)
      if (draw.chance(this.#faultChance)) this.#fault()
      if (node.engine !== undefined && draw.chance(0.8)) {
        this.fleet.write(node, [this.#mutation(node)])
      }
      if (draw.chance(0.1)) this.#ask(draw.pick(this.fleet.nodes))
      this.fleet.pass(draw.int(0, this.#pauseMs))
    }
  }

  /** When everything works again, the answer becomes yes by itself. */
  settle(): void {
    const { fleet, check } = this
    fleet.heal()
    fleet.pass(40_000)
    for (const node of fleet.nodes) {
      const answer = check.ask(node, 5_000)
      fleet.until(() => answer.result !== undefined, 6_000)
      assert.equal(answer.result?.converged, true, JSON.stringify(answer.result))
      const ofFleet = check.askFleet(node, 10_000)
      fleet.until(() => ofFleet.fleetResult !== undefined, 11_000)
      const { converged, count } = ofFleet.fleetResult ?? assert.fail('no answer')
      assert.deepEqual([converged, count], [true, fleet.nodes.length])
    }
  }

  #ask(node: SimNode): void {
    const withinMs = this.#draw.pick([300, 2_000, 10_000])
    if (node.engine === undefined) return
    if (this.#draw.chance(0.4)) this.check.askFleet(node, withinMs)
    else this.check.ask(node, withinMs)
  }

  #mutation(node: SimNode): LocalMutation {
    const draw = this.#draw
    const key = binary(`key${draw.int(1, 12)}`)
    const siblings = node.live.replica.siblings(key)
    const observed = draw.chance(0.2) ? { observed: siblings.slice(1) } : {}
    if (draw.chance(0.4)) return { op: 'delete', key, ...observed }
    return { op: 'put', key, value: draw.bytes(draw.chance(0.05) ? 20_000 : 4), ...observed }
  }

  #fault(): void {
    const { fleet } = this
    const draw = this.#draw
    const [a, b] = [draw.pick(fleet.nodes), draw.pick(fleet.nodes)]
    const kind = draw.int(0, 7)
    if (kind === 0 && a.engine !== undefined) fleet.crash(a)
    else if (kind === 1) fleet.restart(a)
    else if (kind === 2 && a.engine !== undefined) fleet.stop(a)
    else if (kind === 3) fleet.resume(a)
    else if (a === b) return
    else if (kind === 4) fleet.partition(a, b)
    else if (kind === 5) fleet.connect(a, b)
    else if (kind === 6) fleet.deafen(a, b)
    else fleet.drop(a, b)
  }
}

function runSeed(seed: number): Run {
  const run = new Run(seed)
  try {
    run.work()
    run.settle()
  } catch (error) {
    const history = run.fleet.history.slice(-HISTORY_LINES).join('\n')
    const message = error instanceof Error ? error.message : String(error)
    throw new Error(`seed ${seed}: ${message}\n${history}`, { cause: error })
  }
  return run
}

describe('the convergence check', () => {
  it(`never falsely reports convergence in ${SEEDS} faulty clusters, and reports it once they heal`, function () {
    this.timeout(0)
    let yes = 0
    let no = 0
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const { check } = runSeed(seed)
      yes += check.yes
      no += check.no
    }
    assert.ok(yes > 2 * SEEDS && no > SEEDS, `${yes} times yes, ${no} times no`)
  })
})
