/**
 * Compares "the latest ten of a prefix" over HTTP in a map of a thousand keys and in a large one. Half of the keys are strings, and
 * half are hashes. It fails if the large map takes three times as long.
 *
 *     npm run build && node dist/test/tools/bench/latest-ten.js [--keys 1000000]
 */
import assert from 'node:assert/strict'
import { ControlClient } from '../../../src/index.ts'
import type { Operation } from '../../../src/index.ts'
import { collect, utf8 } from '../../harness/control.ts'
import { EmbeddedCluster } from '../../harness/embedded.ts'
import { program, wholeNumber } from '../../harness/program.ts'

const SMALL_KEYS = 1_000
const BATCH_KEYS = 1_000
const ROUNDS = 300
const RATIO_MAX = 3
const PREFIXES = ['hashes/', 'strings/']

const { keys } = program(
  'node dist/test/tools/bench/latest-ten.js',
  'Times the latest ten of a prefix.',
)
  .option('--keys <n>', 'of the large map', wholeNumber(SMALL_KEYS), 1_000_000)
  .parse()
  .opts<{ keys: number }>()

const daemons = new EmbeddedCluster()

function writeOf(n: number): Operation {
  const key = utf8(PREFIXES[n % 2]! + String(n).padStart(10, '0'))
  const value = utf8('21.5')
  return n % 2 === 0
    ? { op: 'hset', key, field: utf8('degrees'), value }
    : { op: 'put', key, value }
}

async function filled(name: string, size: number): Promise<ControlClient> {
  const daemon = await daemons.start(name)
  for (let at = 0; at < size; at += BATCH_KEYS) {
    const length = Math.min(BATCH_KEYS, size - at)
    await daemon.write(Array.from({ length }, (_, n) => writeOf(at + n)))
  }
  return new ControlClient({ socketPath: daemons.path(name, 'hearsay.sock') })
}

async function timeMs(client: ControlClient, prefix: string): Promise<number> {
  const start = performance.now()
  const query = { prefix: utf8(prefix), reverse: true, limit: 10, values: true, fields: true }
  assert.equal((await collect(await client.list(query))).length, 10)
  return performance.now() - start
}

const median = (all: number[]): number => all.toSorted((a, b) => a - b)[all.length >> 1]!

try {
  const clients = [await filled('small', SMALL_KEYS), await filled('large', keys)]
  for (const prefix of PREFIXES) {
    const times: number[][] = [[], []]
    // The maps take turns, so that other work on the machine disturbs both alike.
    for (let n = 0; n < 2 * ROUNDS; n++) times[n % 2]!.push(await timeMs(clients[n % 2]!, prefix))
    const [small, large] = times.map(median) as [number, number]
    console.log(
      `${prefix} ${small.toFixed(2)} ms of ${SMALL_KEYS} keys, ${large.toFixed(2)} ms of ${keys}`,
    )
    if (large > RATIO_MAX * small) process.exitCode = 1
  }
} finally {
  await daemons.end()
}
