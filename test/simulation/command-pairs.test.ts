/** Runs each row of the table in docs/reference/concurrent-commands.md. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { PROJECT_ROOT } from '../harness/daemons.ts'
import type { SimNode } from '../harness/fleet.ts'
import { RedisFleet } from '../harness/redis-fleet.ts'
import { elementsText } from '../harness/redis-model.ts'

const KEY = 'k'
/** Longer than every TTL of the table. */
const END_S = 200

const rows = readFileSync(path.join(PROJECT_ROOT, 'docs/reference/concurrent-commands.md'), 'utf8')
  .split('\n')
  .filter((line) => line.startsWith('|'))
  .slice(2)
  .map((line) => line.split('|').slice(1, -1))
  .map((cells) => cells.map((cell) => cell.trim()))

class Trial {
  readonly #fleet = new RedisFleet({ seed: 1, nodes: 2 })
  /** Wall clock at the start of the partition. */
  readonly #start: number

  constructor(before: string, first: string, second: string) {
    const fleet = this.#fleet
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    fleet.form()
    this.#do(a, before)
    fleet.agree()
    fleet.split([a])
    this.#start = fleet.now(a).wall
    const sides = [[a, first] as const, [b, second] as const]
    for (const [node, cell] of sides.sort((x, y) => waitOf(x[1]) - waitOf(y[1]))) {
      this.#passTo(waitOf(cell))
      this.#do(node, cell)
    }
    fleet.heal()
    fleet.agree()
  }

  /** The value and the TTL, as the table has them. */
  outcome(atSecond = 0): [value: string, ttl: string] {
    this.#passTo(atSecond)
    const [view, other] = this.#fleet.nodes.map((node) => this.#fleet.view(node, KEY))
    assert.deepEqual(view, other)
    const { subkeys, deadline } = view!
    const ttl = deadline === Infinity ? -1 : Math.round((deadline - this.#start) / 1000)
    return [elementsText(view!), subkeys.size === 0 ? '' : String(ttl)]
  }

  #passTo(second: number): void {
    const { wall } = this.#fleet.now(this.#fleet.nodes[0]!)
    this.#fleet.pass(Math.max(0, this.#start + second * 1000 - wall))
  }

  #do(node: SimNode, cell: string): void {
    for (const [, command = ''] of cell.matchAll(/`(.+?)`/g)) {
      this.#fleet.send(node, [command.split(' ')], () => undefined)
      this.#fleet.pass(10)
    }
  }
}

function waitOf(cell: string): number {
  return Number(/(\d+) s\b/.exec(cell)?.[1] ?? 0)
}

describe('the documented outcomes of concurrent Redis commands', () => {
  it('cover at least 40 cases', () => assert.ok(rows.length >= 40))

  for (const [before = '', one = '', other = '', value = '', ttl = '', later = ''] of rows) {
    it(`hold: key k converges to ${value} (setup: ${before}; node A: ${one}; node B: ${other})`, () => {
      const values = new Set<string>()
      for (const trial of [new Trial(before, one, other), new Trial(before, other, one)]) {
        const now = trial.outcome()
        values.add(now[0])
        assert.equal(now[1], ttl, `the TTL of ${now[0]}`)
        if (later === '') {
          assert.deepEqual(trial.outcome(END_S), now)
          continue
        }
        const [left, second] = later.replaceAll('`', '').split(' after ')
        assert.equal(trial.outcome(Number(second) - 1)[0], now[0])
        assert.equal(trial.outcome(Number(second) + 1)[0], left)
      }
      assert.equal([...values].sort().join(' or '), value.replaceAll('`', ''))
    })
  }
})
