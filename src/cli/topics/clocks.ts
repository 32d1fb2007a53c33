export const clocks = `
WHAT CLOCKS DECIDE

Little: which sibling is shown, and when a key expires.

TIMESTAMPS

A write gets the time of its machine. If the value that it replaces has a later
time, the write gets one more than that. So a later write of a key always wins
over what it has seen, whatever the clocks say. The clock decides only between
siblings (writes that did not know of each other): every daemon shows the one
with the later time. Nothing is refused or delayed because of its timestamp.

EXPIRY

A value that was written with --ttl expires at a fixed time. Each daemon hides
it when its own clock reaches that time. It is deleted only when the clocks of
the other members have reached it too. So one fast clock loses nothing. "put
--ttl" and "import" warn when the local clock may be wrong: on other machines
the value may expire earlier or later.

CLOCK SKEW

While a daemon doubts its clock, it deletes by itself only values whose TTL it
has seen elapse. It doubts its clock

  - after a start, until a peer has the same time. A daemon without any peers
    trusts its clock after ten minutes;
  - after the clock jumped by more than expiry.skew, until peers agree again;
  - while half of the peers, or more, have another time;
  - while the clock is earlier than the last write in the store.

Peers that agreed and then left are no reason for doubt.

"hearsay status" says whether the clock is in doubt, and why. The column CLOCK
in "hearsay peers" shows the difference to each peer.

WHAT TO DO

Run NTP (chrony, systemd-timesyncd) on every machine. "hearsay doctor" names a
clock that is wrong. Nothing needs a restart after you have set it.

SEE ALSO
  hearsay help siblings, config
  hearsay help put
`
