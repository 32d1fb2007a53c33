/** Partitions the network between two daemons with relays. `test/processes` also cuts one direction, and the network between machines. */
import { healsBothWays } from '../support/partition-cases.ts'
import { useFleet } from '../support/daemons.ts'
import { relayedSides } from '../support/relayed.ts'

describe('a partition through relays', function () {
  this.timeout(120_000)
  const fleet = useFleet()
  healsBothWays(() => relayedSides(fleet()))
})
