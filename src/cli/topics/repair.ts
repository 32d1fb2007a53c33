export const repair = `
GOSSIP AND REPAIR

Gossip broadcasts changes at once, but may lose them: a buffer is full, the
network is partitioned, a machine is off. Anti-entropy finds and fetches what is
missing, automatically. Commands, settings and metrics call it "repair".

  compare   Every few seconds (repair.interval), and on every new connection,
            two daemons exchange digests of about 100 bytes. If they are
            equal, nothing more is sent. A daemon with many peers compares
            itself with four of them each time.
  pull      If changes are missing, this daemon says which ones it has, and the
            peer sends the others. An interrupted pull continues where it
            stopped.
  search    If both have seen the same changes and still have different values,
            they compare hashes of ever smaller key ranges, as with a Merkle
            tree, until they find the keys.

Anti-entropy only pulls: data moves to the daemon that asks.

RUN IT NOW

  $ hearsay repair                 now, with every connected peer
  $ hearsay repair edge-7          with one

It prints what was done: keys changed, bytes, rounds. The exit code is 1 if a
peer was busy or a repair failed. The daemon retries automatically.

WHAT "hearsay peers" SAYS

  agrees               both had the same map when last compared
  differs, we lack N   this daemon lacks N changes, and is pulling them
  differed             different when last compared, and nothing is known to be
                       missing: usual while there are writes
  repairing            a repair is running
  no answer for T      the peer was asked and does not answer

WHEN "hearsay status" SAYS "more are arriving"

A peer has named changes that have not arrived yet. Until they arrive, two
daemons may show different values of a key. If they were lost with a disk, this
ends after two minutes.

WHEN IT IS SLOW

  busy     A daemon answers repair.sessionsMax repairs at a time.
  budget   All pulls together send at most repair.bytesPerSecond.
  clients  While programs read or write, a daemon sends at most 10,000 keys a
           second to its peers, so that the programs do not wait.
  window   A pull over a high-latency link needs a larger repair.windowBytes.

"hearsay top" shows repairs live, and "hearsay doctor" says when one is stuck.

SEE ALSO
  hearsay help consistency, monitoring, config
`
