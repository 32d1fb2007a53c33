/** The other end of a probe (`policy/paths.ts`). A probe is reset before it sends a byte, and must count towards no limit. */
import type { MessageStream } from '@libp2p/interface'
import { socketOf } from './patches/sockets.ts'

/**
 * Connections that the kernel holds for a busy or stalled process; the default limit of Linux. If it dropped the probes of a
 * thousand leaves, they would take their paths for down.
 */
export const ACCEPT_BACKLOG = 4_096
/** A probe is reset within a round trip. A socket that stays silent for longer counts like any other. */
const FIRST_BYTE_MS = 1_000
const SILENT_SOCKETS_MAX = 256

let silentSockets = 0

/** Whether an incoming connection ends before its first byte. */
export function isProbe(connection: MessageStream): Promise<boolean> {
  const socket = socketOf(connection)
  if (socket === undefined || socket.bytesRead > 0 || silentSockets >= SILENT_SOCKETS_MAX)
    return Promise.resolve(false)
  silentSockets++
  return new Promise((resolve) => {
    const decide = (): void => {
      silentSockets--
      clearTimeout(timer)
      socket.off('data', decide).off('close', decide)
      resolve(socket.destroyed)
    }
    const timer = setTimeout(decide, FIRST_BYTE_MS)
    socket.on('data', decide).on('close', decide)
  })
}
