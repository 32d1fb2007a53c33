/** Runs trials on one build, in a process of its own: a mutant may loop forever or take all memory. */
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as Trials from './trials.ts'

const [, , build, request] = process.argv
const { trialsOf } = (await import(
  pathToFileURL(path.join(build!, 'test/tools/mutations/trials.js')).href
)) as typeof Trials
const { mutation, seeds, only } = JSON.parse(request!) as Trials.TrialRequest

for (const [trial, run] of trialsOf(mutation, seeds)) {
  if (only !== undefined && trial !== only) continue
  process.send?.({ trial })
  const result = run()
  if (!('failure' in result)) continue
  process.send?.(result)
  break
}
process.send?.({ trial: 'exit' }, () => process.disconnect?.())
