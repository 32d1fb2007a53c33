/** Random concurrent writes and TTLs. `test/tools/campaigns/scenarios/apart.ts` says what is checked. */
import { useFleet } from '../../harness/daemons.ts'
import { relayedSides } from '../../harness/relayed.ts'
import { writeApart } from '../../tools/campaigns/scenarios/apart.ts'

const PARTITION_MS = 5_000

describe('counters, hashes and sets on both sides of a partition, under load', function () {
  this.timeout(240_000)
  const fleet = useFleet()

  it('match the acknowledged writes, although one daemon was killed twice', async () => {
    await writeApart(await relayedSides(fleet()), { seed: 1, partitionMs: PARTITION_MS })
  })
})
