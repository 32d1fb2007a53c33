/** Makes a drawn history one of a named map, whose last nodes are writing leaves that move between the members. */
import { Seeded } from '../../support/seeded.ts'
import type { History } from '../workloads/commands.ts'

/** Rounds of a map with leaves are twenty times as far apart, and so as frequent as in other histories. */
const OF_WRITERS = { expiry: { purgeInterval: 500 }, isOld: false, isStar: false }
const MOVE_CHANCE = 0.06

export function withWriters(history: History): History {
  const { seed, nodes } = history
  const random = new Seeded(seed, 'expiry writers')
  const writers = nodes === 1 ? 0 : random.int(1, nodes - 1)
  const members = nodes - writers
  const move = (): string => {
    const member = random.chance(0.3) ? '-' : random.int(0, members - 1)
    return `move ${random.int(members, nodes - 1)} ${member}`
  }
  const steps = history.steps
    // A named map has no older format, and no operator edits its member list.
    .filter((step) => !/^(upgrade|ignore) /.test(step))
    .flatMap((step) => (writers > 0 && random.chance(MOVE_CHANCE) ? [move(), step] : [step]))
  return { ...history, ...OF_WRITERS, writers, steps }
}
