/** After a connection two daemons greet each other, and may find that they must refuse each other. */
import { HearsayError } from '../../errors.ts'
import type { FleetTransport } from '../../net/fleet-transport.ts'
import type { PeerId } from '../../net/transport.ts'
import type { CoreDriver } from '../engine/core-driver.ts'

/** Resolves when a linked peer was greeted. Throws CONNECT_FAILED with the reason why the two refuse each other. */
export async function awaitHandshake(
  driver: Pick<CoreDriver, 'submitQuery'>,
  transport: Pick<FleetTransport, 'dialFailures'>,
  peer: PeerId,
): Promise<void> {
  const { isLinked } = await driver.submitQuery({ type: 'greet', peer })
  if (isLinked) return
  const failure = transport
    .dialFailures()
    .find((one) => one.peer === peer && one.kind === 'refused')
  const reason =
    failure?.reason ?? 'the connection was closed at once; see the logs of both daemons'
  throw new HearsayError(
    'CONNECT_FAILED',
    `connected to ${peer}, but disconnected again: ${reason}`,
  )
}
