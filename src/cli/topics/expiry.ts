export const expiry = `
TTL AND EXPIRY

  $ hearsay put services/api 10.0.0.5:8080 --ttl 30s

After 30 seconds the key is gone on every machine, also during a partition. A
duration is a number with ms, s, m, h or d.

  Renew     "hearsay expire KEY 30s", before the TTL runs out. It works for
            every key, also for a counter or a collection.
  Lease     "hearsay register KEY VALUE -- COMMAND" renews the key while the
            command runs.
  Keep      "hearsay persist KEY": then it stays.
  Fix       "put --ttl 1h --fixed": for readings, logs and caches. It cannot be
            changed, takes less memory, and is freed without other members.
  Inspect   "hearsay ttl KEY" prints the remaining TTL.
  Notify    "hearsay watch" prints "- KEY" when the key is gone.

Use it for service discovery, presence and caches. It cannot implement a lock
("hearsay help consistency").

Changing a TTL writes no value, so it never undoes a delete on another machine.
Of two concurrent TTLs the longer one wins. A TTL that was set before the fleet
switched to format 2 lacks these promises, up to its first renewal.

Expired keys are freed within seconds. Those that an absent member may have
extended wait until it has been online: "hearsay status" names it. A quorum
waits for expiry.hold (24h) at most, and a full daemon not at all. Then such an
extension is lost, with EXTENSION_LOST in the log. So on a machine that is often
offline, renew with "put".

Each machine goes by its own clock. If that clock is wrong, the value expires
too early or too late there ("hearsay help clocks").

SEE ALSO
  hearsay help put, expire, watch, clocks
`
