export const partitions = `
NETWORK PARTITIONS

hearsay chooses availability (AP, in terms of CAP). There is no leader, and no
read or write needs a quorum. So every side of a partition keeps working, even a
single machine.

DURING A PARTITION

  - A read misses the writes of the other side. "get --max-staleness" fails
    instead, with exit code 5.
  - A write is durable on the local disk. "put --wait N" exits with 5 if fewer
    than N other daemons confirm it.
  - Keys expire on time, by the local clock.
  - Both sides can take the same lock. Use a system with consensus for locks.
  - "hearsay members" shows who is unreachable.

AFTER IT HEALS

The daemons reconnect, and anti-entropy exchanges what each side has missed.
Counters and collections merge. If both sides wrote one string, both values
stay as siblings. Deleted keys stay deleted. To wait for all that:

  $ hearsay converged --fleet --wait 60

After members.forgetAfter (14 days) the sides forget each other's addresses.
Then they meet again only through a roster, bootstrap addresses or mDNS.

SEE ALSO
  hearsay help consistency, crdt, siblings, repair
`
