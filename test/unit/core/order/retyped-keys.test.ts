/** Keys change their data type while a replica catches up over a slow link, under the checker of shown types. */
import assert from 'node:assert/strict'
import { SIZES } from '../../../../src/core/contract/repair-sizes.ts'
import { readVisibleValues } from '../../../../src/core/data-types/read/visible-values.ts'
import { ShownTypes } from '../../../harness/checks/shown-types.ts'
import { SETTINGS, SimCluster } from '../../../harness/fleet.ts'
import { holdTheSame, runOf } from '../../../harness/redis-fleet.ts'
import { SCALE } from '../../../harness/scale.ts'
import { SEED } from '../../../harness/seed.ts'
import { Seeded } from '../../../harness/seeded.ts'

const MINUTE_MS = 60_000
const FILLING = 'v'.repeat(8_000)
const KEYS = ['k1', 'k2', 'k3', 'k4']
const WRITES = [
  'SET K N',
  'INCR K',
  'HSET K f N',
  'HSET K N 1',
  'SADD K a N',
  'ZADD K N a',
  'RPUSH K N',
]

function fields(count: number, value: string, prefix = 'f'): string {
  return Array.from({ length: count }, (_, at) => `${prefix}${at} ${value}`).join(' ')
}

function createFleet(seed = 1, sizes = SIZES) {
  const repair = { ...SETTINGS.repair, bytesPerSecond: 16_000 }
  const settings = { ...SETTINGS, repair }
  const fleet = new SimCluster({ seed, nodes: 2, trace: false, settings, sizes })
  fleet.observers.push(new ShownTypes(fleet))
  const [a, b] = [fleet.nodes[0]!, fleet.nodes[1]!]
  let commands = 0
  const run = (line: string, node = a): void => {
    fleet.command(node, runOf(line.split(' ')), false, ++commands)
    fleet.pass(20)
  }
  const isInOrder = (): boolean => b.live.status(fleet.now(b)).order.state === 'kept'
  const typesAtB = (key: string): string[] => {
    const { replica } = b.live
    return readVisibleValues(replica, key, fleet.now(b).wall).map(({ kind }) => kind)
  }
  fleet.startAll()
  fleet.pass(3_000)
  return { fleet, a, b, run, isInOrder, typesAtB }
}

function runHistory(seed: number): void {
  const random = new Seeded(seed, 'retyped keys')
  const { fleet, a, b, run, isInOrder } = createFleet(seed)
  let number = 0
  const writeSome = (count: number, pauseMs = 0): void => {
    for (let done = 0; done < count; done++) {
      const key = random.pick(KEYS)
      const line = random.pick(WRITES).replace('K', key).replace(/\bN\b/, String(++number))
      if (random.chance(0.4)) run(`DEL ${key}`)
      if (random.chance(0.8)) run(line, random.chance(0.9) ? a : b)
      if (random.chance(0.1)) run(`PEXPIRE ${key} ${random.int(1, 3_000)}`)
      fleet.pass(random.int(0, pauseMs))
    }
  }
  writeSome(12)
  fleet.partition(a, b)
  for (let at = 0; at < 60; at++) {
    run(`SET fill${at} ${FILLING}`)
    if (random.chance(0.3)) writeSome(1)
  }
  fleet.faults.gossipLoss = random.pick([0, 0.3])
  fleet.faults.linkDelay = random.pick([
    [1, 5],
    [200, 800],
  ] as const)
  fleet.heal()
  fleet.connect(a, b)
  writeSome(40, 2_000)
  fleet.faults.gossipLoss = 0
  assert.ok(fleet.until(() => holdTheSame(a, b), 10 * MINUTE_MS))
  assert.ok(fleet.until(isInOrder, 10 * MINUTE_MS))
}

describe('a key that gets another data type during a catch-up (O13)', () => {
  it('never shows its earlier type again', () => {
    for (let seed = SEED; seed < SEED + 20 * SCALE; seed++)
      assert.doesNotThrow(() => runHistory(seed), `HEARSAY_SEED=${seed}`)
  })

  it('arrives after the removal of more elements than one request holds', () => {
    const { fleet, a, b, run, isInOrder, typesAtB } = createFleet()
    const count = 2 * SIZES.candidates + 1
    run(`HSET k ${fields(count, 'stale')}`)
    assert.ok(fleet.until(() => holdTheSame(a, b), MINUTE_MS))
    fleet.partition(a, b)
    run(`HSET k ${fields(count, 'missed')}`)
    run('SET k new')
    for (let at = 0; at < 60; at++) run(`SET fill${at} ${FILLING}`)
    fleet.heal()
    fleet.connect(a, b)
    assert.ok(fleet.until(() => typesAtB('k').includes('register'), 5 * MINUTE_MS))
    assert.deepEqual(typesAtB('k'), ['register'])
    assert.ok(fleet.until(() => holdTheSame(a, b) && isInOrder(), 5 * MINUTE_MS))
  })

  it('needs no further round trip in an atomic pull', () => {
    const { fleet, a, b, run, isInOrder, typesAtB } = createFleet()
    run('HSET k f stale')
    fleet.partition(a, b)
    for (const line of ['HSET k f missed', 'SET k new', 'SET later 1']) run(line)
    fleet.heal()
    fleet.connect(a, b)
    assert.ok(fleet.until(() => typesAtB('later').length > 0, MINUTE_MS))
    assert.deepEqual([typesAtB('k'), isInOrder()], [['register'], true])
  })

  it('waits in an atomic pull if one commit cannot remove all elements', () => {
    const sizes = { ...SIZES, atomic: { items: 20, bytes: 1_000_000 } }
    const { fleet, a, b, run, typesAtB } = createFleet(1, sizes)
    run(`HSET k ${fields(50, 'stale')}`)
    assert.ok(fleet.until(() => holdTheSame(a, b), MINUTE_MS))
    fleet.partition(a, b)
    run('SET k new')
    // Without the log of its deletes, the pull is small.
    a.live.replica.removals.inRange = function* () {}
    a.live.replica.removals.countInRange = () => 0
    fleet.heal()
    fleet.connect(a, b)
    assert.ok(fleet.until(() => typesAtB('k').includes('register'), MINUTE_MS))
    assert.deepEqual(typesAtB('k'), ['register'])
  })

  it('lets a first sync end while a key with two concurrent types is written all the time', () => {
    const { fleet, a, b, run, typesAtB } = createFleet()
    fleet.partition(a, b)
    run('HSET k f 1', b)
    run('INCR k')
    fleet.heal()
    fleet.connect(a, b)
    assert.ok(fleet.until(() => holdTheSame(a, b), MINUTE_MS))
    fleet.crash(b)
    fleet.replaceDisk(b, undefined)
    fleet.faults.linkDelay = [100, 100]
    fleet.restart(b)
    const isComplete = (): boolean => b.live.status(fleet.now(b)).completeness.state === 'complete'
    for (let writes = 0; writes < 3_000 && !isComplete(); writes++) run('INCR k')
    assert.ok(isComplete())
    assert.deepEqual(typesAtB('k'), ['counter', 'hash'])
  })
})
