export const deletes = `
WHAT WAS DELETED STAYS DELETED

hearsay keeps no tombstones for deleted keys. Every change has an id, its dot:
the run of a daemon that made it, and a sequence number. Each daemon keeps the
set of all dots that it has seen, like a version vector, in a few bytes for each
run. If it has seen a value and no longer holds it, the value was deleted.

CONSEQUENCES

  No growth    A million deletes take no space.
  Final        There is no undelete. Nothing comes back when a machine returns
               after a month.
  Seen only    A delete removes the values that its daemon (or the version
               token) had seen. A value that another machine wrote at the same
               time stays.

CORRUPTION

A value that a disk has lost looks like a deleted one. So a daemon that lost
data must not make others delete it. Each daemon checks its whole store at every
start and once a day (store.scrubInterval); "hearsay verify" checks it now. If
something is damaged, the daemon keeps what is intact, reports the damage, and
gets the rest from its peers. Never repair a data directory by hand.

If a peer says that very many keys were deleted, and nothing proves it, the keys
are kept until that is confirmed ("hearsay help removals").

BACKUPS

Do not copy data directories. Two daemons on copies of one directory write with
the same identity (DUPLICATE_IDENTITY), and an old copy lacks what was written
since. Use

  hearsay backup DIR     a consistent snapshot of a running daemon
  hearsay restore DIR    after a disk was lost: peers send the rest

"hearsay export" and "hearsay import" move values between fleets.

TO RECOVER DELETED KEYS

  $ hearsay restore DIR --dry-run          which keys were deleted since then?
  $ hearsay restore DIR --revive PREFIX    write them again, for the whole fleet

DIR is a backup that still has them. Without a backup they cannot be recovered.

EXPIRY

Expired values are hidden at once and deleted later ("hearsay help clocks").

SEE ALSO
  hearsay help consistency, siblings, clocks
  hearsay help del, backup, restore, verify, removals
`
