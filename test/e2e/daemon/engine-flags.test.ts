/** The options of V8 that `hearsayd` sets, in a process that has nothing else. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { IS_KNOWN_V8 } from '../../../src/memory/heap-limit.ts'

const MiB = 1024 * 1024
/** The daemon sets no option of a V8 that it does not know, so that one must only run. */
const SLACK = IS_KNOWN_V8 ? 1 : Infinity
const moduleUrl = (file: string): string =>
  JSON.stringify(new URL(`../../../src/${file}`, import.meta.url))

/** Retains 40 MiB during its start and about 10 MiB after each poll of the heap, then prints the size of the young generation. */
const PROGRAM = `
import { getHeapSpaceStatistics } from 'node:v8'
import { setV8FlagsAfterStartup } from ${moduleUrl('cli/hearsayd/engine-flags.js')}
import { runEverySecond } from ${moduleUrl('util/every-second.js')}
const alive = setInterval(() => {}, 60_000)
const retained = [Array.from({ length: 1_000_000 }, () => ({ a: 1, b: 2 }))]
setV8FlagsAfterStartup()
runEverySecond(() => {
  retained.push(...Array.from({ length: 100 }, () => new Array(13_000).fill(0)))
  if (retained.length < 1_000) return
  console.log(getHeapSpaceStatistics().find((one) => one.space_name === 'new_space').space_size)
  clearInterval(alive)
})`

/** Retains 2 MiB in each turn of the event loop, and prints the median size of both semi-spaces. Pinned pages exceed it now and then. */
const BURST = `
import { setImmediate } from 'node:timers/promises'
import { getHeapSpaceStatistics } from 'node:v8'
import { setV8FlagsAfterStartup } from ${moduleUrl('cli/hearsayd/engine-flags.js')}
import { runEverySecond } from ${moduleUrl('util/every-second.js')}
setV8FlagsAfterStartup()
const alive = setInterval(() => {}, 60_000)
await new Promise(runEverySecond)
const retained = []
const sizes = []
while (retained.length < 4_000) {
  retained.push(...Array.from({ length: 20 }, () => new Array(13_000).fill(0)))
  const young = getHeapSpaceStatistics().find((one) => one.space_name === 'new_space')
  sizes.push(2 * (young.space_used_size + young.space_available_size))
  await setImmediate()
}
console.log(sizes.sort((a, b) => a - b)[sizes.length / 2])
clearInterval(alive)`

/** Makes objects that outlive the young generation, as a large commit does. Prints the old generation's peak over its live size. */
const CHURN = `
import { getHeapSpaceStatistics } from 'node:v8'
import { setV8FlagsAfterStartup } from ${moduleUrl('cli/hearsayd/engine-flags.js')}
const oldBytes = () => getHeapSpaceStatistics().find((one) => one.space_name === 'old_space').space_used_size
setV8FlagsAfterStartup()
const batches = []
let peak = 0
for (let i = 0; i < 10_000; i++) {
  batches[i % 1_000] = new Array(13_000).fill(i)
  peak = Math.max(peak, oldBytes())
}
gc()
console.log(peak / oldBytes(), batches.length)`

/** Keeps 85 % of a heap of 64 MiB alive, in objects that are slow to mark, and replaces some of them all the time. */
const NEARLY_FULL = `
import { getHeapStatistics } from 'node:v8'
import { setV8FlagsAfterStartup } from ${moduleUrl('cli/hearsayd/engine-flags.js')}
setV8FlagsAfterStartup()
const batch = () => Array.from({ length: 2_000 }, (_, i) => ({ i }))
const batches = []
while (getHeapStatistics().used_heap_size < 0.85 * 64 * ${MiB}) {
  for (let i = 0; i < 10; i++) batches.push(batch())
  gc()
}
for (let i = 0; i < 2_000; i++) batches[i % batches.length] = batch()
console.log('survived')`

describe('the V8 old generation of a daemon', () => {
  it('can be more than four fifths full under load', async () => {
    const sizes = [`--max-old-space-size=${IS_KNOWN_V8 ? 64 : 128}`, '--max-semi-space-size=1']
    const args = [...sizes, '--expose-gc', '--input-type=module', '--eval', NEARLY_FULL]
    const { stdout } = await promisify(execFile)(process.execPath, args)
    assert.equal(stdout, 'survived\n')
  })

  it('stays below three times its live objects', async () => {
    const args = ['--expose-gc', '--single-threaded-gc', '--input-type=module', '--eval', CHURN]
    const { stdout } = await promisify(execFile)(process.execPath, args)
    assert.ok(parseFloat(stdout) > 1 && parseFloat(stdout) < 3 * SLACK, stdout)
  })
})

describe('the V8 young generation of a daemon', () => {
  for (const [when, program] of [
    ['through a load, and while the heap grows steadily', PROGRAM],
    ['through a burst', BURST],
  ] as const) {
    it(`stays at 32 MiB ${when}`, async () => {
      const args = ['--input-type=module', '--eval', program]
      const { stdout } = await promisify(execFile)(process.execPath, args)
      assert.ok(Number(stdout) > 0 && Number(stdout) <= 33 * MiB * SLACK, stdout)
    })
  }
})
