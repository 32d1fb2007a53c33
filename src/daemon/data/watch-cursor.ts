/**
 * A cursor as programs hold it: the position of a watcher, in 19 characters. It names a state of the map (8 bytes, see
 * `core/map/change-log/change-log.ts`) and the moment up to which expiries were delivered (milliseconds, 6 bytes).
 * The state is XORed with the epoch (`store/epoch.ts`), so in another epoch it names a state that the change log does not know.
 */
import { fromBinaryString, toBinaryString } from '../../core/dots/bytes.ts'
import { STATE_ID_BYTES } from '../../core/map/change-log/change-entry.ts'
import type { WatchPosition } from '../../core/map/change-log/missed-changes.ts'
import { rangeBoundAtTime, compareBounds } from '../../core/items/range-bound.ts'

const MS_BYTES = 6

export function encodeCursor({ state, expiredBefore }: WatchPosition, epoch: Uint8Array): string {
  const bytes = Buffer.alloc(STATE_ID_BYTES + MS_BYTES)
  bytes.set(xorStateIdWithEpoch(fromBinaryString(state), epoch))
  bytes.writeUIntBE(expiredBefore.ms, STATE_ID_BYTES, MS_BYTES)
  return bytes.toString('base64url')
}

/** Undefined if the text is no cursor. `now`: the current position of watchers. */
export function decodeCursor(
  cursor: string,
  now: WatchPosition,
  epoch: Uint8Array,
): WatchPosition | undefined {
  const bytes = Buffer.from(cursor, 'base64url')
  if (bytes.length !== STATE_ID_BYTES + MS_BYTES) return undefined
  const state = toBinaryString(xorStateIdWithEpoch(bytes.subarray(0, STATE_ID_BYTES), epoch))
  const ms = bytes.readUIntBE(STATE_ID_BYTES, MS_BYTES)
  const expiredBefore = rangeBoundAtTime(1, ms)
  // Some expiries of that millisecond may have been delivered. If the clock was set back, all of them are delivered again.
  const clockWentBack = compareBounds(expiredBefore, now.expiredBefore) >= 0
  return { state, expiredBefore: clockWentBack ? rangeBoundAtTime(1, ms + 1) : expiredBefore }
}

function xorStateIdWithEpoch(state: Uint8Array, epoch: Uint8Array): Uint8Array {
  return state.map((byte, i) => byte ^ epoch[i]!)
}
