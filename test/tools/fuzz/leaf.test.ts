/** A writing leaf that sends mutants of its own messages, to whole engines in the middle of their sessions (N4). */
import assert from 'node:assert/strict'
import { decodeGossip } from '../../../src/core/gossip/codec.ts'
import { decodeLinkMessage } from '../../../src/core/wire/link.ts'
import { runOf } from '../../harness/redis-fleet.ts'
import { hash } from '../../harness/fleet.ts'
import { summaryOf } from '../../harness/fleet-text.ts'
import type { SimNode } from '../../harness/fleet.ts'
import { Seeded } from '../../harness/seeded.ts'
import { WritingLeafFixture, MAP_BYTES } from '../../harness/writing-leaf.ts'
import { mutateProtobuf } from './mutate.ts'
import { PARTINGS } from './samples.ts'

const SEEDS = Number(process.env['HEARSAY_FUZZ_RUNS'] ?? 3_000) / 1_000
const STEPS = 60
const COMMANDS = [
  'SET s v PX 3000',
  'SET sensor v PX 3000',
  'INCRBY c 3',
  'INCRBYFLOAT f 0.5',
  'HINCRBY h a 1',
  'ZINCRBY z 1.5 a',
  'RPUSH l a b',
  'LPOP l',
  'PEXPIRE h 2000',
  'PEXPIRE c 2000',
  'DEL c',
  'DEL z',
]

function fuzz(seed: number, types: Set<string>): void {
  const world = new WritingLeafFixture(seed)
  const { fleet, member, other, leaf } = world
  const random = new Seeded(seed, 'leaf')
  const earlier = PARTINGS.map(([, bytes]) => bytes)
  let isHostile = true
  const mutateMessage = (bytes: Uint8Array): void => {
    const mutant = mutateProtobuf(1, bytes, random.pick(earlier), random)
    const message = decodeLinkMessage(mutant)
    if (typeof message !== 'string') types.add(message.type)
    // With another nonce, the honest leaf would be told to exit as a copy.
    if (typeof message === 'string' || message.type !== 'hello') world.sayBytes(mutant)
  }
  const mutateGossip = (bytes: Uint8Array): void => {
    const deltas = decodeGossip(mutateProtobuf(0, bytes, bytes, random), hash)
    if (deltas !== undefined) world.gossip(deltas)
  }
  fleet.observers.push({
    after: (node, _event, effects) => {
      for (const effect of node === leaf && isHostile ? effects : []) {
        if (effect.type === 'publish') for (let i = 0; i < 6; i++) mutateGossip(effect.bytes)
        if (effect.type !== 'send') continue
        earlier.push(effect.bytes)
        const sent = decodeLinkMessage(effect.bytes)
        const isNewType = typeof sent !== 'string' && !types.has(sent.type)
        if (random.chance(0.2) || isNewType) mutateMessage(effect.bytes)
        if (random.chance(0.02)) mutateMessage(random.pick(earlier))
      }
    },
  })
  const ask = (node: SimNode): unknown => {
    const target = { dots: [...node.live.replica.fromDot('', 0)].slice(0, 2), gone: [] }
    const questions = [
      { type: 'converged', withinMs: 500 },
      { type: 'fleetConverged', withinMs: 500 },
      { type: 'confirm', target, peers: 2, withinMs: 500 },
    ] as const
    return fleet.ask(node, (id) => ({ id, ...random.pick(questions) }))
  }
  for (let step = 0; step < STEPS; step++) {
    const node = random.pick([leaf, leaf, member])
    fleet.faults.gossipLoss = random.pick([0, 1])
    fleet.command(node, runOf(random.pick(COMMANDS).split(' ')))
    if (random.chance(0.5)) ask(node)
    fleet.pass(random.pick([50, 500, 500, 20_000]))
    fleet.network.release(leaf, member)
    fleet.connect(leaf, member)
  }
  isHostile = false
  fleet.crash(leaf)
  fleet.faults.gossipLoss = 0
  const isAgreed = fleet.until(() => summaryOf(member) === summaryOf(other), 3_600_000)
  assert.ok(isAgreed, `seed ${seed}: the members do not agree`)
  assert.deepEqual(
    world.disconnected().filter((peer) => peer !== leaf.id),
    [],
    `seed ${seed}`,
  )
  assert.ok(member.live.replica.bytes < MAP_BYTES)
}

describe('a leaf with write access that sends fuzzed messages', function () {
  // Bounds what hangs; a slow machine must not fail.
  this.timeout(SEEDS * 20_000)

  it('crashes no member, loses only its own link, and causes no divergence among members', () => {
    const types = new Set<string>()
    for (let seed = 1; seed <= SEEDS; seed++) fuzz(seed, types)
    assert.ok(types.size >= 18, `only ${[...types].join(' ')} were mutated`)
  })
})
