/** Every bound of the roster. */

const KiB = 1024
const MiB = 1024 * KiB

/** Length of the text of one record or receipt. */
export const BODY_LENGTH_MAX = 16 * KiB
/** Predecessors that one record names. Only admin machines that were partitioned from each other leave several. */
export const PARENTS_MAX = 128
/** A roster has at most as many members as the member list holds. */
export const MEMBERS_MAX = 4096
export const LEAVES_MAX = 4096
export const GRANTS_MAX = 4096
/** Named maps times other members: each member keeps a link to each other one, for every map. */
export const MAP_LINKS_MAX = 4000
export const ADDRESSES_MAX = 8
export const ADDRESS_LENGTH_MAX = 200
/** Addresses of its tickets that a daemon keeps. Those of the oldest ticket are dropped first. */
export const TICKET_ADDRESSES_MAX = 4 * ADDRESSES_MAX

/** Only a change of the admin key shrinks a roster. Invitations end first, so that there is always room to remove members, and to merge. */
export const ROSTER_BYTES_MAX = { invite: 4 * MiB, remove: 6 * MiB, merge: 8 * MiB }

/** Endorsements of a lineage, and the length of each. Together they fit one message, also with every character escaped. */
export const ENDORSEMENTS_MAX = 64
export const ENDORSEMENT_LENGTH_MAX = 640
/** Removals that a successor lists, and as many revoked tickets, undone grants and dismissals. An earlier one leaves only an id. */
export const TOMBSTONES_MAX = 1000
/** So many of those ids fit one record. */
export const RETIRED_IDS_PER_RECORD = 1000
/** Lost changes that a daemon keeps, and that it reports in one exchange. It reports the next ones when those are decided. */
export const LOST_CHANGES_MAX = { kept: 8192, reported: 64 }
/** Unproven peers and unknown tickets that a member remembers having refused, and recovery keys that it was shown. */
export const REFUSALS_MAX = 16
/** Removals, and drops, that a receipt names as lost. */
export const LOSSES_MAX = 16

/** One message of an exchange, and how much of it records and receipts may fill before the last one. */
export const MESSAGE_BYTES_MAX = 96 * KiB
export const OFFER_BYTES_MAX = 32 * KiB
/** Rounds of one exchange: enough for the largest roster with its receipts. */
export const ROUNDS_MAX = 512
/** The deadline of each message of a member, so a whole exchange on a slow link may take long. A peer that may be no member has the deadline of the handshake. */
export const MESSAGE_MS = 60_000

/** A device that asks again uses nothing up, so it gets a ticket taken over only below this epoch. Otherwise it could fill the roster. */
export const HANDOVERS_MAX = { atFirst: 16, perUse: 2 }

/** Tickets that a daemon remembers. Closed ones are dropped first. */
export const TICKETS_MAX = 1024

/** As for the setting `name`. */
export const NAME_LENGTH_MAX = 64
