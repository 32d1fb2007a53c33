/** The limits on the roster's content, and on its exchange. */

const KiB = 1024
const MiB = 1024 * KiB

/** Length of the text of one record or receipt. */
export const BODY_LENGTH_MAX = 16 * KiB
/** The predecessors that one record may name. A record has several only after admin machines were partitioned. */
export const PARENTS_MAX = 128
/** A roster has at most as many members as the member list holds. */
export const MEMBERS_MAX = 4096
export const LEAVES_MAX = 4096
export const GRANTS_MAX = 4096
/**
 * Bounds the number of named maps times the number of other members, because a member keeps one link per map to each
 * other member.
 */
export const MAP_LINKS_MAX = 4000
export const ADDRESSES_MAX = 8
export const ADDRESS_LENGTH_MAX = 200
/** The ticket addresses that a daemon keeps. The addresses of the oldest ticket are dropped first. */
export const TICKET_ADDRESSES_MAX = 4 * ADDRESSES_MAX

/**
 * The roster sizes at which invitations, removals and merges are refused. Only a change of the admin key shrinks a
 * roster, so invitations stop first, which leaves room to remove members and to merge.
 */
export const ROSTER_BYTES_MAX = { invite: 4 * MiB, remove: 6 * MiB, merge: 8 * MiB }

/**
 * The endorsements of a lineage, and the length of each. A full lineage fits one message, even with every character
 * escaped.
 */
export const ENDORSEMENTS_MAX = 64
export const ENDORSEMENT_LENGTH_MAX = 640
/**
 * A successor lists this many of the latest removals, and as many revoked tickets, undone grants and dismissals. Of
 * older ones it keeps at most an id, in a `retired` record.
 */
export const TOMBSTONES_MAX = 1000
/** This many ids fit the body of one `retired` record. */
export const RETIRED_IDS_PER_RECORD = 1000
/**
 * The lost changes that a daemon keeps, and those that it reports in one exchange. Further changes are reported once
 * the operator has decided the first ones.
 */
export const LOST_CHANGES_MAX = { kept: 8192, reported: 64 }
/**
 * Bounds two lists that peers can fill: the peers and tickets that a member has refused, and the recovery keys that it
 * was shown.
 */
export const REFUSALS_MAX = 16
/** The lost removals that one receipt may name, and likewise the lost drops. */
export const LOSSES_MAX = 16

/** The size of one message, and the budget for its records and receipts. The last item may exceed the budget. */
export const MESSAGE_BYTES_MAX = 96 * KiB
export const OFFER_BYTES_MAX = 32 * KiB
/** Rounds of one exchange: enough for the largest roster with its receipts. */
export const ROUNDS_MAX = 512
/**
 * The timeout of one message. After the handshake an exchange has no overall deadline, because a slow link may take
 * long. A peer that may be no member gets no further than the handshake, whose deadline also applies.
 */
export const MESSAGE_MS = 60_000

/**
 * A device that repeats its join consumes no use of its ticket, but may cause a handover record. So that such records
 * cannot fill the roster, a repeat causes a handover only below the epoch `atFirst + perUse * uses so far`.
 */
export const HANDOVERS_MAX = { atFirst: 16, perUse: 2 }

/** The ticket secrets that a daemon keeps. Those of tickets that can no longer be redeemed are dropped to make room. */
export const TICKETS_MAX = 1024

/** The same limit as for the setting `name`. */
export const NAME_LENGTH_MAX = 64
