/**
 * A fleet that counts, adds, removes and expires while it is partitioned. On one side a daemon is killed, twice. When all agree
 * again, every value is compared with what clients were told.
 *
 * The ledger of the other campaigns knows each value by the write that made it. A counter is made by many writes, so these
 * clients have an account of their own (`data-types/account.ts`).
 */
import { setTimeout as wait } from 'node:timers/promises'
import type { Sides } from '../../../harness/partition-cases.ts'
import { converged, linked, until } from '../../../harness/daemons.ts'
import type { TestDaemon } from '../../../harness/daemons.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { Account } from '../data-types/account.ts'
import { checkValues, someOperations } from '../data-types/clients.ts'
import { Lives } from '../data-types/ttls.ts'
import { Load } from '../load.ts'

const WRITERS = 3
/** Between a start and the next kill, and before the end of the partition. */
const WRITES_BETWEEN = 100
const KILLS = 2
const AGREE_MS = 120_000

export interface Apart {
  seed: number
  /** How long the two sides write apart, at least. */
  partitionMs: number
}

export async function writeApart(
  { network, daemons, left, right }: Sides,
  { seed, partitionMs }: Apart,
): Promise<void> {
  const random = new Seeded(seed, 'merging')
  const account = new Account()
  const load = new Load()
  const victim = daemons[right.at(-1)!]!
  const [here, there] = [daemons[left[0]!]!, daemons[right[0]!]!]
  const lives = new Lives()
  await lives.begin(here, daemons.length - 1)

  let puts = 0
  const write = (one: TestDaemon): Promise<boolean> =>
    account.send(
      one,
      someOperations(random, () => 1_000_000 * ++puts),
    )
  for (const one of daemons) for (let i = 0; i < WRITERS; i++) load.start(() => write(one))
  /** Until every daemon has taken some more. */
  const written = async (): Promise<void> => {
    const target = account.acknowledged + WRITES_BETWEEN * daemons.length
    await until('more writes', () => account.acknowledged >= target)
  }
  try {
    await written()
    for (const one of left) {
      for (const other of right) {
        network.partition(one, other)
        network.partition(other, one)
      }
    }
    const cutAt = Date.now()
    await lives.run(here, there)
    for (let kill = 1; kill <= KILLS; kill++) {
      await wait(Math.max(0, cutAt + (kill * partitionMs) / (KILLS + 1) - Date.now()))
      await written()
      await victim.kill()
      await victim.start()
    }
    await wait(Math.max(0, cutAt + partitionMs - Date.now()))
    await written()
    network.heal()
    await linked(daemons)
    await written()
  } finally {
    await load.stopAll()
  }

  await converged(daemons, { waitMs: AGREE_MS })
  for (const one of daemons) {
    await checkValues(one, account)
    await lives.check(one)
  }
}
