/** The error that an operator sees when a new connection closes before the handshake. */
import assert from 'node:assert/strict'
import { awaitHandshake } from '../../../src/daemon/members/greet.ts'
import type { Failure } from '../../../src/net/dial/dial-failures.ts'
import { Drivers } from '../../harness/driver.ts'

describe('the error for a failed handshake', () => {
  const drivers = new Drivers()
  afterEach(() => drivers.end())

  it("gives the peer's reason for refusing, but never an unrelated earlier dial error", async () => {
    const driver = await drivers.open()
    const failures = (): Failure[] => [
      { peer: 'b', kind: 'refused', reason: 'another map', at: 0, mono: 0 },
      { peer: 'c', kind: 'unreachable', reason: 'nobody listens', at: 0, mono: 0 },
    ]
    const reasons = {
      b: 'another map',
      c: 'the connection was closed at once; see the logs of both daemons',
    }
    for (const [peer, reason] of Object.entries(reasons)) {
      await assert.rejects(awaitHandshake(driver, { dialFailures: failures }, peer), {
        code: 'CONNECT_FAILED',
        message: `connected to ${peer}, but disconnected again: ${reason}`,
      })
    }
  })
})
