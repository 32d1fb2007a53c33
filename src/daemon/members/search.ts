/**
 * Searches for other daemons at the start: each known address is tried once.
 *
 * A daemon with `first: true` may call itself complete only after that. If its disk was replaced, it is not the first of
 * its fleet any more.
 */
import type { FleetTransport } from '../../net/fleet-transport.ts'

const POLL_MS = 50
/** Some addresses neither answer nor fail. A new fleet waits for them no longer than this. */
const SEARCH_MS_MAX = 30_000

/** Calls `done` when every address was tried, or the time is over. The returned function cancels that. */
export function onBootstrapAddressesTried(
  transport: Pick<FleetTransport, 'addressBookEntries' | 'wasTried'>,
  bootstrap: readonly string[],
  done: () => void,
): () => void {
  const until = performance.now() + SEARCH_MS_MAX
  const known = transport
    .addressBookEntries()
    .flatMap(({ peer, addresses }) => addresses.slice(0, 1).map((one) => `${one}/p2p/${peer}`))
  const all = [...bootstrap, ...known]
  const timer = setInterval(() => {
    const isOver = all.every((one) => transport.wasTried(one)) || performance.now() >= until
    if (!isOver) return
    clearInterval(timer)
    done()
  }, POLL_MS)
  return () => clearInterval(timer)
}
