/** Adds readers to a drawn history. They move between the members, go offline and crash, and the oracle judges what they show. */
import { Seeded } from '../../support/seeded.ts'
import type { History } from '../workloads/commands.ts'

const FAULT_CHANCE = 0.08

export function withReaders(history: History): History {
  const { seed, nodes } = history
  const random = new Seeded(seed, 'expiry readers')
  const readers = random.int(1, 2)
  const fault = (): string[] => {
    const reader = nodes + random.int(0, readers - 1)
    const move = `move ${reader} ${random.int(0, nodes - 1)}`
    return random.pick([
      [move],
      [move],
      [`move ${reader} -`],
      [`crash ${reader}`, `start ${reader}`],
    ])
  }
  const steps = history.steps
    // Readers need format 2. A member that leaves may take changes with it, so that they diverge: `../leaves.ts` has that.
    .filter((step) => !/^(upgrade|leave|forget) /.test(step))
    .flatMap((step) => (random.chance(FAULT_CHANCE) ? [...fault(), step] : [step]))
  return { ...history, isOld: false, readers, steps }
}
