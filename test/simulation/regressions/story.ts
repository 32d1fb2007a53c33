/**
 * A short notation for scenarios that are written by hand. Steps have ` | ` between them:
 *
 * | step                               | meaning                                                       |
 * | ---------------------------------- | ------------------------------------------------------------- |
 * | `1: INCRBY k *; PEXPIRE k 5000 NX` | a command or transaction on node 1 (`workloads/commands.ts`)  |
 * | `put N KEY COUNT BYTES`, `del N KEY COUNT` | one write of the registers from number KEY on         |
 * | `ask N wait`                       | a probe on node N                                             |
 * | `session N`                        | the one session reads every key on node N                     |
 * | `fresh N MS`                       | a read with this `--max-staleness` on node N, MS later        |
 * | `pass MS`, `sleep MS`              | time passes; in a sleep all machines are suspended            |
 * | `suspend N MS`                     | one machine sleeps, while the next steps go on                |
 * | `split 0 2`, `heal`                | these nodes are partitioned from the others; all heals        |
 * | `only 0 2`                         | these nodes are online, and each of the others is alone       |
 * | `gossip P`, `delay MS`             | the loss rate of gossip; the greatest latency of a link       |
 * | `line N BYTES`                     | the bandwidth of a node, each second                          |
 * | `crash N`, `stop N`, `start N`     | a stop is clean                                               |
 * | `nologs N`, `wipe N`               | it restarts without its logs; with an empty disk              |
 * | `leave N`, `forget N`              | it never returns; an operator removes it                      |
 * | `move L M`                         | a leaf moves to member M; with `-` it is offline              |
 * | `ignore N 0 1`                     | the nodes 0 and 1 stop expecting N, which may return          |
 * | `clock N MS`                       | its wall clock is ahead by so much                            |
 * | `room N BYTES`, `memory BYTES`     | a memory limit, 0 for none; one for all, which must not reject |
 * | `freed N`                          | it holds nothing that has expired                             |
 * | `expect KEY VALUE`                 | when the running nodes agree, they show this                  |
 */
import type { CoreSettings } from '../../../src/core/contract/settings.ts'
import { settingsOf } from '../../harness/redis-fleet.ts'
import type { FleetShape } from '../../harness/redis-fleet.ts'
import { Timeline } from '../generator/timeline.ts'
import { CALM_WORLD, puts, remove, PATIENT_MS } from '../scenario.ts'
import type { Action, Probe, Scenario, World } from '../scenario.ts'

export interface Story extends Partial<FleetShape> {
  name: string
  nodes: number
  repair?: Partial<CoreSettings['repair']>
  /** No node may leave order. */
  isPatient?: boolean
  world?: Partial<World>
  steps: string
}

export function scenarioOf(story: Story): Scenario {
  const { seed = 1, nodes, readers = 0, writers, isStar } = story
  const timeline = new Timeline()
  const clocks = new Map<number, number>()
  for (const step of story.steps.split(' | ')) {
    const [name = '', ...words] = step.split(' ')
    if (name === 'pass') timeline.endMs += Number(words[0])
    else timeline.add(timeline.endMs, actionOf(name, words, clocks))
  }
  const settings = settingsOf({ ...story, seed })
  const world: World = {
    ...CALM_WORLD,
    nodes,
    readers,
    ...(writers !== undefined && { writers }),
    topology: isStar === true ? 'star' : 'full',
    settings: {
      ...settings,
      repair: { ...settings.repair, ...story.repair },
      ...(story.isPatient === true && { order: { wait: PATIENT_MS } }),
    },
    endMs: timeline.endMs,
    ...story.world,
  }
  return { seed, world, steps: timeline.steps() }
}

/** `clocks`: how far each wall clock is ahead so far. */
function actionOf(name: string, words: string[], clocks: Map<number, number>): Action {
  if (name.endsWith(':'))
    return { do: 'command', node: Number.parseInt(name), line: words.join(' ') }
  const numbers = words.map(Number)
  const [node = 0, value = 0, count = 0, bytes = 0] = numbers
  const [amount, jump] = [node, value - (clocks.get(node) ?? 0)]
  if (name === 'clock') clocks.set(node, value)
  const actions: Record<string, Action> = {
    put: { do: 'write', node, ops: puts(value, count, bytes) },
    del: { do: 'write', node, ops: puts(value, count, 0).map(({ key }) => remove(key)) },
    ask: { do: 'probe', node, other: node, probe: words.slice(1).join(' ') as Probe },
    session: { do: 'session', session: 0, node },
    fresh: { do: 'boundedRead', node, staleMs: value },
    sleep: { do: 'suspendAll', ms: amount },
    suspend: { do: 'sleep', node, ms: value },
    split: { do: 'partition', side: numbers, ms: Infinity },
    only: { do: 'only', online: numbers },
    heal: { do: 'heal' },
    gossip: { do: 'rates', faults: { gossipLoss: amount } },
    delay: { do: 'rates', faults: { linkDelay: [1, amount] } },
    line: { do: 'throttle', node, bandwidth: value },
    crash: { do: 'crash', node, downMs: Infinity },
    stop: { do: 'restart', node, downMs: Infinity },
    start: { do: 'start', node },

    wipe: { do: 'wipeDisk', node, downMs: 5_000 },
    nologs: { do: 'loseLogs', node },
    leave: { do: 'leave', node },
    forget: { do: 'remove', node },
    move: { do: 'move', node, ...(!Number.isNaN(value) && { member: value }) },
    ignore: { do: 'forget', node, by: numbers.slice(1) },
    clock: { do: 'clockJump', node, ms: jump },
    room: { do: 'limitMemory', node, bytes: value || Infinity },
    memory: { do: 'shrinkMaps', bytes: amount },
    freed: { do: 'expectFreed', node },
    expect: { do: 'expect', key: words[0]!, value: words.slice(1).join(' ') },
  }
  if (!(name in actions)) throw new TypeError(`there is no step "${name}"`)
  return actions[name]!
}
