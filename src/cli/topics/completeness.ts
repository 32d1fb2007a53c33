export const completeness = `
ABSENT IS NOT DELETED

A daemon that has just joined a fleet has no keys yet. If it says "the key is
not here", the key may still exist. So a daemon's map is in one of
three states:

  complete         This daemon has the whole map. A peer that is complete, too,
                   confirmed it a moment ago. A daemon without any peers is
                   always complete.
  complete as of   It had the whole map at that time. Later writes from other
                   machines may be missing: it restarted, or is partitioned.
  syncing          It is still copying the map for the first time. Missing keys
                   may arrive soon.

Commands print the state on standard error. Programs find it in the header
Hearsay-Completeness and in "hearsay status --json". While the daemon is
syncing, GET /v1/ready answers 503, and "hearsay ready" exits with 1.

The answers of hearsay/client and of Redis commands do not carry the state. Use
connect({ waitForReady: true }), or the setting redis.loadingUntilReady.

HOW A DAEMON BECOMES COMPLETE

It copies the map from a peer that is complete. After a restart it is "complete
as of" the last confirmation, until a peer confirms again.

A NEW FLEET

Identical daemons bootstrap a fleet together with --bootstrap-expect N.
Otherwise the first daemon has nobody to copy from. Start exactly one daemon
with --first, or without bootstrap peers. Later --first changes nothing: a
daemon whose disk was replaced tries the addresses that it knows, and copies the
map from there.

WHAT PROGRAMS SHOULD DO

Use the keys that are there at once. Wait until the state is not "syncing"
before you act on a missing key: before you start with defaults, remove a
firewall rule, or report that a service is gone.

SEE ALSO
  hearsay help consistency, deletes
  hearsay help status, ready
`
