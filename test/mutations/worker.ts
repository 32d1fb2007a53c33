/** Runs seeds on one build, in a process of its own: a mutant may loop forever or take all memory. */
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as Batch from '../simulation/batch.ts'

const [, , build, from, to, world] = process.argv
const WORLDS: Record<string, string> = {
  counting: '../core/data-types/model/seeds.js',
  expiry: 'expiry/seeds.js',
  order: 'order.js',
  leaves: 'leaves.js',
}
const simulation = WORLDS[world!] ?? 'batch.js'
const { runSeed } = (await import(
  pathToFileURL(path.join(build!, 'test', 'simulation', simulation)).href
)) as Pick<typeof Batch, 'runSeed'>

for (let seed = Number(from); seed <= Number(to); seed++) {
  const result = runSeed(seed)
  process.send?.('failure' in result ? result : { seed })
  if ('failure' in result) break
}
process.disconnect?.()
