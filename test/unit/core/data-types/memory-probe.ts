/** Prints the memory that a replica takes for each kind of key, as JSON. Keys have 11 bytes, and values 20. */
import assert from 'node:assert/strict'
import type { KindMutation } from '../../../../src/api/data-types.ts'
import {
  makeExpireCommand,
  OperationBatch,
  updateKeyIndexes,
} from '../../../../src/core/data-types/index.ts'
import type { Command } from '../../../../src/core/data-types/index.ts'
import { runCommandStep } from '../../../../src/core/data-types/write/command-step.ts'
import type { LocalOperation } from '../../../../src/core/data-types/write/operation-batch.ts'
import { fromBinaryString, toBinaryString } from '../../../../src/core/dots/bytes.ts'
import { Change } from '../../../../src/core/map/change.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { hash, SETTINGS, START_WALL_MS as wall } from '../../../harness/fleet.ts'
import { liveBytes } from '../../../harness/live-memory.ts'

const ITEMS = 10_000
const KEY_BYTES = 11
const VALUE_BYTES = 20

const valueOf = (number: number) => fromBinaryString(String(number).padStart(VALUE_BYTES, '0'))
const commandOf = (operations: LocalOperation[]): Command<unknown> =>
  new OperationBatch(operations).toWriteRequest().run
const typed = (write: KindMutation): LocalOperation => ({
  op: 'typed',
  key: toBinaryString(write.key),
  write,
})

type Shape = (key: string) => Command<unknown>[]

const string =
  (expiry: number): Shape =>
  (key) => [commandOf([{ op: 'put', key, value: valueOf(0), expiry }])]
const counter: Shape = (key) => [
  commandOf([typed({ op: 'incr', key: fromBinaryString(key), by: 1n })]),
]
const withExpire =
  (shape: Shape): Shape =>
  (key) => [...shape(key), makeExpireCommand(key, wall + 60_000)]
const collection =
  (op: 'sadd' | 'rpush' | 'zadd', size: number): Shape =>
  (name) => {
    const key = fromBinaryString(name)
    const writes = Array.from({ length: size }, (_, at): KindMutation => {
      if (op === 'rpush') return { op, key, value: valueOf(at) }
      return op === 'sadd'
        ? { op, key, member: valueOf(at) }
        : { op, key, member: valueOf(at), score: at }
    })
    return [commandOf(writes.map(typed))]
  }

function fill(replica: Replica, shape: Shape, from: number, to: number): void {
  const writer = { actor: 'a'.repeat(16), head: replica.context.dots }
  const host = { writer, hash, limits: SETTINGS.limits }
  const clock = { wall, latestWall: wall, clockInDoubt: false }
  for (let at = from; at < to; at++) {
    for (const command of shape(String(at).padStart(KEY_BYTES, 'k'))) {
      const change = new Change(replica, wall)
      const step = runCommandStep({ ...host, ...clock, isWhole: true, change }, command)
      assert.ok('isDone' in step && step.isDone)
      change.apply()
      updateKeyIndexes(replica, wall)
    }
  }
}

const SHAPES = {
  'a string': [string(0), 1],
  'a string with a TTL': [string(wall + 60_000), 1],
  'a counter': [counter, 1],
  'a counter with EXPIRE': [withExpire(counter), 2],
  'a set of ten': [collection('sadd', 10), 10],
  'a list of ten': [collection('rpush', 10), 10],
  'a list of ten with EXPIRE': [withExpire(collection('rpush', 10)), 11],
  'a sorted set of ten': [collection('zadd', 10), 10],
  'a list of 32': [collection('rpush', 32), 32],
  'a list of 50': [collection('rpush', 50), 50],
  'a sorted set of 200': [collection('zadd', 200), 200],
} satisfies Record<string, [shape: Shape, items: number]>
export type BytesByShape = Record<keyof typeof SHAPES, number>

/** The growth after the first keys: those also fill caches, and have the code compiled. */
function bytesPerKey(shape: Shape, items: number): number {
  const keys = Math.ceil(ITEMS / items)
  const replica = new Replica(hash)
  // The table leaves out the logs and caches, which do not grow with the map.
  replica.memory.heapShareBytes = 0
  fill(replica, shape, 0, keys)
  const before = liveBytes()
  fill(replica, shape, keys, 2 * keys)
  const bytes = liveBytes() - before
  assert.equal(replica.size, 2 * keys * items)
  return Math.round(bytes / keys)
}

const measured = Object.entries(SHAPES).map(([name, one]) => [name, bytesPerKey(...one)])
console.log(JSON.stringify(Object.fromEntries(measured)))
