/** Runs trials on the build that it is a part of, in a process of its own: a mutant may loop forever or take all memory. */
import { runTrial, trialsOf } from './trials.ts'
import type { TrialRequest } from './trials.ts'

for (const trial of trialsOf(JSON.parse(process.argv[2]!) as TrialRequest)) {
  process.send?.({ trial })
  const result = runTrial(trial)
  if (!('failure' in result)) continue
  process.send?.(result)
  break
}
process.send?.({ trial: 'exit' }, () => process.disconnect?.())
