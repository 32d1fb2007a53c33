/** Limits and defaults of requests, whichever protocol brings them. */

const HOUR_MS = 3_600_000

/** Largest value, bytes. It is the limit of the protocol, checked here so that a large body is refused before it is read. */
export const VALUE_BYTES_MAX = 16 * 1024 * 1024

/** Largest key, bytes: the limit of the protocol. */
export const KEY_BYTES_MAX = 1024

/** Largest TTL, and latest expiry, milliseconds: the limit of the protocol. */
export const EXPIRY_MS_MAX = 2 ** 48 - 1

/** How long the question whether the fleet has converged waits for peers by default, milliseconds. */
export const CONVERGED_TIMEOUT_MS = 5_000

/** The default for the question about a whole fleet, milliseconds. Each level of the tree of daemons gets a part of this time. */
export const CONVERGED_FLEET_TIMEOUT_MS = 15_000

/** How long a request waits for other daemons by default, milliseconds. */
export const WAIT_TIMEOUT_MS = 10_000

/** The same default for a read of a session that may be answered behind: enough for a few round trips. */
export const BEHIND_WAIT_MS = 250

/** More peers than any daemon is connected with. */
export const PEERS_WAITED_FOR_MAX = 4096

/** Longest time that a request may make this daemon wait for its peers, milliseconds. */
export const WAIT_MS_MAX = 60_000

/** How long a closing server waits for streams to end before it closes them, milliseconds. It waits longer for writes in progress. */
export const CLOSE_GRACE_MS = 2_000

/** How long a ticket for the roster is valid. */
export const TICKET_TTL_MS = { least: 1_000, usual: HOUR_MS, most: 365 * 24 * HOUR_MS }

/** How long a removal from the roster waits for the members to confirm. */
export const CONFIRM_MS = { usual: 10_000, most: HOUR_MS }

/** The size of a named map, bytes. `own` is the default for the own map of a leaf. */
export const MAP_BYTES = { least: 2 ** 16, own: 2 ** 20, usual: 2 ** 26, most: 2 ** 40 }
