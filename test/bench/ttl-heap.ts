/**
 * Measures the heap that a small string takes in a daemon: without a TTL, with a fixed one, and with one that can be extended.
 *
 *     npm run build && node --expose-gc dist/test/bench/ttl-heap.js
 */
import type { Daemon } from '../../src/index.ts'
import { EmbeddedDaemons } from '../support/embedded.ts'

/** The first keys also fill the logs of recent changes, which are bounded. */
const FIRST_KEYS = 60_000
const KEYS = 100_000
const BATCH = 1_000
const TTLS = ['none', 'fixed', 'extendable'] as const

const collect = globalThis.gc
if (collect === undefined) throw new TypeError('run with node --expose-gc')

/** Returns the heap in use afterwards. */
async function fill(
  daemon: Daemon,
  ttl: (typeof TTLS)[number],
  from: number,
  to: number,
): Promise<number> {
  for (let at = from; at < to; at += BATCH) {
    const expiry =
      ttl === 'none' ? {} : { expiresAt: Date.now() + 3_600_000, fixed: ttl === 'fixed' }
    await daemon.write(
      Array.from({ length: BATCH }, (_, i) => {
        const key = Buffer.from(`readings/${String(at + i).padStart(8, '0')}`)
        return { op: 'put', key, value: Buffer.from('19.5'), ...expiry }
      }),
    )
  }
  collect!()
  return process.memoryUsage().heapUsed
}

const daemons = new EmbeddedDaemons()
for (const ttl of TTLS) {
  const daemon = await daemons.start(ttl)
  const before = await fill(daemon, ttl, 0, FIRST_KEYS)
  const after = await fill(daemon, ttl, FIRST_KEYS, FIRST_KEYS + KEYS)
  console.log(`${ttl.padEnd(12)} ${Math.round((after - before) / KEYS)} bytes for each key`)
  await daemons.end()
}
