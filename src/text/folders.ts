/** Where the folders in a key end. The server and the web UI share this. */

const SLASH = 0x2f
const COLON = 0x3a
/** The text before the colon of `10.0.0.1:8080`, or before one in `[fd00::1]:8080`. */
const IN_ADDRESS = /(?:(?<![\d.])\d{1,3}(?:\.\d{1,3}){3}|\[[\da-f:.]*\]?)$/i
/** The length of the longest IP address. */
const ADDRESS_BYTES_MAX = 48

/**
 * The index after each folder. A slash ends one. So does a colon, as in `user:17`, but not in an IP address, and not after a
 * slash: there it is part of a name, as in `services/web1:8080` or `logs/12:00`.
 *
 * Only the bytes before a separator decide, so all keys that begin with a folder are in it.
 */
export function folderEndOffsets(key: Uint8Array): number[] {
  const ends: number[] = []
  let hasSlash = false
  key.forEach((byte, at) => {
    hasSlash ||= byte === SLASH
    if (byte === SLASH || (byte === COLON && !hasSlash && !isOffsetInsideIpAddress(key, at)))
      ends.push(at + 1)
  })
  return ends
}

function isOffsetInsideIpAddress(key: Uint8Array, at: number): boolean {
  return IN_ADDRESS.test(
    String.fromCharCode(...key.subarray(Math.max(0, at - ADDRESS_BYTES_MAX), at)),
  )
}
