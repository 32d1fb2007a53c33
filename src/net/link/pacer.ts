/**
 * Limits how fast a peer that is not trusted is read: a token bucket. What is not read stays in the socket, so TCP stops the peer.
 * A peer within its rate costs no timer.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Uint8ArrayList } from 'uint8arraylist'
import { splitFrames } from './frames.ts'

/** How much of the rate may come at once. Other peers wait while it is handled. */
const BURST_MS = 100
/** The work for a packet of the cipher and for a frame, whatever their size, counts as so many bytes. */
export const PACKET_COST_BYTES = 1024
const FRAME_COST_BYTES = 3 * 1024

/** As `splitFrames`, at no more than this rate. A deflated frame costs what it adds to `inflatedBytes` of its reader. */
export function pacedFrames(
  packets: AsyncIterable<Uint8Array | Uint8ArrayList>,
  bytesPerSecond: number,
  reader: { readonly inflatedBytes: number },
): AsyncIterable<Uint8ArrayList> {
  /** Monotonic time when all that was read is paid for. */
  let paidAt = -Infinity
  async function* throttle<T>(parts: AsyncIterable<T>, costOf: (part: T) => number) {
    for await (const part of parts) {
      yield part
      const bytes = costOf(part)
      const now = performance.now()
      paidAt = Math.max(paidAt, now) + (1000 * bytes) / bytesPerSecond
      if (paidAt > now + BURST_MS) await sleep(paidAt - now - BURST_MS / 2)
    }
  }
  const frames = splitFrames(throttle(packets, () => PACKET_COST_BYTES))
  let paidInflatedBytes = 0
  return throttle(frames, (frame) => {
    const inflated = reader.inflatedBytes - paidInflatedBytes
    paidInflatedBytes = reader.inflatedBytes
    return FRAME_COST_BYTES + Math.max(frame.byteLength, inflated)
  })
}
