export const consistency = `
EVENTUAL CONSISTENCY

hearsay is leaderless, and every machine has a full replica of the map. The
local daemon answers reads from memory. A write is acknowledged when it is on
the local disk. So both stay available during a network partition.

Writes replicate by gossip, usually within milliseconds. If gossip loses one,
anti-entropy fetches it within seconds ("hearsay help repair"). When writes stop
and all daemons can reach each other, all converge to the same map.

GUARANTEES

  Durable    An acknowledged write survives a crash and a loss of power. Nobody
             can read it before it is on disk.
  Kept       No acknowledged write disappears silently. If two machines write a
             key at the same time, both values are kept ("hearsay help
             siblings").
  Own reads  After a write, the same daemon always returns it. On another daemon
             it may arrive a moment later; "get --after TOKEN" waits for it.
  In order   Another daemon shows a command, batch, MULTI or script whole or not
             at all, and only after all earlier writes of the same daemon.
             "hearsay status" says if it cannot, as in a long catch-up.
  Equal      Two daemons that have seen the same changes show the same value for
             every key.

STRONGER GUARANTEES

Usually no command waits for other daemons. These do:

  put --wait N          wait until N other daemons have it on disk
  get --after TOKEN     wait until this daemon has the write that gave the token
  get --max-staleness   answer only if the data is at most this old
  converged --wait      wait until every connected daemon has everything that
                        was written before

If other daemons do not confirm in time, the exit code is 5. Your write is still
durable here, and keeps replicating.

NOT GUARANTEED

  Locks      There is no transaction or compare-and-set across machines. During
             a partition, both sides accept writes. Do not keep stock, seats,
             balances, locks or leaders here. Timestamps and version tokens do
             not make that safe.
  Freshness  A read may miss a write that another machine made a moment ago.
             "hearsay status" shows the replication lag.
  Absence    A missing key may still be replicating. The command line and HTTP
             say whether this daemon is complete ("hearsay help completeness").

WHEN A WRITE CAN STILL BE LOST

In four cases, each with an alarm:

  - the only disk that has it is destroyed or rolled back before any peer has
    it, or before any peer has the writes before it;
  - it is corrupted on that disk before any peer has it;
  - two copies of one data directory run at the same time, and both write
    ("hearsay help codes", DUPLICATE_IDENTITY);
  - a member extends a TTL, and stays offline until the others have deleted the
    key as expired ("hearsay help expiry").

SEE ALSO
  hearsay help partitions, crdt, siblings, completeness, deletes, repair
`
