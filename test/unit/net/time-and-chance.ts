/** Pauses of the network have jitter, so an exact test must also decide what is random. */
import { useReplacements } from '../../harness/replacements.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'

/** `random` is what `Math.random` returns; 0.5 at the start of each test. */
export function useTimeAndChance() {
  const time = { ...useStoppedTime(), random: 0.5 }
  const replace = useReplacements()
  beforeEach(() => {
    time.random = 0.5
    replace(Math, 'random', () => time.random)
  })
  return time
}
