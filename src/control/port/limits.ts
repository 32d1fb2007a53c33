/** The limits of the TCP port. Those of `../format/limits.ts` apply too, and are counted apart from the unix sockets. */
import { openFilesLimit } from '../../store/open-files.ts'

const KiB = 1024
const MiB = 1024 * KiB

export const PORT_LIMITS = {
  /** Connections at once, those in their TLS handshake included. */
  connectionsMax: 1024,
  /** The time from the accept to the first valid token, and for the headers of each later request. */
  headersMs: 10_000,
  /** The time for a whole request body. It lets the largest value through at 32 KiB/s. A stream of writes has no such limit. */
  bodyMs: 10 * 60_000,
  /** How long a client may leave a response unread, in addition to the time that its unsent bytes take at the slowest rate. */
  readStallMs: 60_000,
  readBytesPerSecondMin: 32 * KiB,
  /** Requests of one connection that wait for their responses. Each takes memory, even without a token. */
  pipelinedMax: 16,
  /** Requests without a valid token after which a connection is closed. Closing at the first could lose the refusal of a body. */
  wrongTokensMax: 4,
  /** Bodies and unfinished lines of all requests: room for two of the longest lines. */
  inputBytesMax: 80 * MiB,
  /** Unsent responses of all connections. TLS keeps an encrypted copy of each. */
  unsentBytesMax: 128 * MiB,
  /** How often the token files and the deadlines are checked. */
  checkMs: 1000,
}

export type PortLimits = typeof PORT_LIMITS

/** The port may take this share of the file descriptors. The rest is for the store, the peers and the unix sockets. */
const DESCRIPTOR_SHARE = 1 / 4

/** `connectionsMax`, or less if this process may open only few files. */
export function capConnectionsByFileLimit(connectionsMax: number): number {
  return Math.min(connectionsMax, Math.floor(openFilesLimit() * DESCRIPTOR_SHARE))
}
