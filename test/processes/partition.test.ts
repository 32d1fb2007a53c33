/**
 * A network failure between machines: each daemon runs in its own network namespace. `test/smoke` tests the same through
 * relays.
 */
import { skipBecause, useFleet } from '../support/daemons.ts'
import { PARTITION_SETTINGS, healsBothWays, healsOneWay } from '../support/partition-cases.ts'
import type { Sides } from '../support/partition-cases.ts'
import { Namespaces } from '../support/network.ts'
import { relayedSides } from '../support/relayed.ts'

describe('a partition in network namespaces', function () {
  this.timeout(120_000)
  const fleet = useFleet()

  async function sides(context: Mocha.Context): Promise<Sides> {
    const network = Namespaces.create(fleet(), 3)
    if (typeof network === 'string') return skipBecause(context, `not permitted here: ${network}`)
    const networkKey = fleet().networkKey().file
    const daemons = await fleet().startMany(3, { ...PARTITION_SETTINGS, networkKey }, (i) =>
      network.options(i),
    )
    return { network, daemons, left: [0], right: [1, 2] }
  }

  healsBothWays(sides)
  healsOneWay(sides)
})

describe('a partition through relays, in one direction', function () {
  this.timeout(120_000)
  const fleet = useFleet()
  healsOneWay(() => relayedSides(fleet()))
})
