/** The options of V8 that `hearsayd` sets, in a process that has nothing else. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

const MiB = 1024 * 1024
const moduleUrl = (file: string): string =>
  JSON.stringify(new URL(`../../../src/${file}`, import.meta.url))

/** Retains 40 MiB during its start and about 10 MiB after each poll of the heap, then prints the size of the young generation. */
const PROGRAM = `
import { getHeapSpaceStatistics } from 'node:v8'
import { setV8FlagsAfterStartup } from ${moduleUrl('cli/hearsayd/engine-flags.js')}
import { runEverySecond } from ${moduleUrl('daemon/base/every-second.js')}
const alive = setInterval(() => {}, 60_000)
const retained = [Array.from({ length: 1_000_000 }, () => ({ a: 1, b: 2 }))]
setV8FlagsAfterStartup()
runEverySecond(() => {
  retained.push(...Array.from({ length: 100 }, () => new Array(13_000).fill(0)))
  if (retained.length < 1_000) return
  console.log(getHeapSpaceStatistics().find((one) => one.space_name === 'new_space').space_size)
  clearInterval(alive)
})`

describe('the V8 young generation of a daemon', () => {
  it('stays at 32 MiB through a load, and while the heap grows steadily', async () => {
    const args = ['--input-type=module', '--eval', PROGRAM]
    const { stdout } = await promisify(execFile)(process.execPath, args)
    assert.ok(Number(stdout) > 0 && Number(stdout) <= 33 * MiB, stdout)
  })
})
