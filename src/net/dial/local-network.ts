/** What this machine knows of its own network: its addresses, and the state of its TCP connections. */
import { readFile } from 'node:fs/promises'
import type { Socket } from 'node:net'
import { networkInterfaces } from 'node:os'
import type { MachineSample } from '../policy/dial-policy.ts'

/** The interfaces are cached so that listing them takes about this share of the time: a host may have hundreds. */
const LISTING_SHARE = 1 / 200
const LISTING_FRESH_MS = 100
const TABLE_FRESH_MS = 200
/** After this many retransmissions Linux has waited for at least 1.4 s, and waits as long again before the next. */
const RETRANSMISSIONS_MIN = 3
/** The columns of /proc/net/tcp. */
const [LOCAL, REMOTE, RETRANSMISSIONS] = [1, 2, 6]

/** These caches are shared by all daemons of a process. */
let listing = { addresses: new Set<string>(), freshUntil: -Infinity }
let table = { rows: Promise.resolve<string[]>([]), readAt: -Infinity }

export function sampleMachine(): MachineSample {
  const { user, system } = process.cpuUsage()
  return { addresses: localAddresses(), wallMs: Date.now(), cpuMs: (user + system) / 1_000 }
}

/**
 * The IP addresses of the interfaces that are up and have a carrier. Link-local IPv6 addresses, which have a scope id,
 * are left out because they lead to no peer.
 */
function localAddresses(): ReadonlySet<string> {
  const now = performance.now()
  if (now < listing.freshUntil) return listing.addresses
  let { addresses } = listing
  try {
    const all = Object.values(networkInterfaces()).flatMap((ofInterface = []) => ofInterface)
    addresses = new Set(all.flatMap(({ address, scopeid }) => (scopeid ? [] : [address])))
  } catch {
    // A sandbox may forbid the listing. A new network is then noticed a little later, when a peer's address answers.
  }
  const tookMs = performance.now() - now
  const freshMs = Math.min(Math.max(LISTING_FRESH_MS, tookMs / LISTING_SHARE), 2_000)
  listing = { addresses, freshUntil: now + freshMs }
  return addresses
}

/**
 * Whether the kernel has repeated a segment several times without an acknowledgement. The kernel of a busy peer still
 * acknowledges, so this tells a network outage from a busy process. Always false without Linux's table of
 * connections. That is read below /proc/self, because `ProcSubset=pid` of the systemd unit hides /proc/net.
 */
export async function isRetransmitting({ localPort, remotePort }: Socket): Promise<boolean> {
  if (performance.now() - table.readAt > TABLE_FRESH_MS) {
    const files = ['tcp', 'tcp6'].map((name) =>
      readFile(`/proc/self/net/${name}`, 'latin1').catch(() => ''),
    )
    const rows = Promise.all(files).then((texts) => texts.join('').split('\n'))
    table = { rows, readAt: performance.now() }
  }
  const [local, remote] = [localPort, remotePort].map(
    (port = 0) => `:${port.toString(16).toUpperCase().padStart(4, '0')}`,
  ) as [string, string]
  return (await table.rows).some((row) => {
    const columns = row.includes(local) ? row.trim().split(/ +/) : []
    const isOurs = columns[LOCAL]?.endsWith(local) && columns[REMOTE]?.endsWith(remote)
    return isOurs === true && parseInt(columns[RETRANSMISSIONS] ?? '', 16) >= RETRANSMISSIONS_MIN
  })
}
