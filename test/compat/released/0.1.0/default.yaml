# hearsayd: every setting, with the value it has when nobody says otherwise.
#
# Use a copy with only the lines you change:   hearsayd --config FILE     (or HEARSAY_CONFIG=FILE)
#
# A flag goes before the environment, the environment before the file, the file before these defaults. Every setting has a
# variable: HEARSAY_ and its path in capitals, repair.pullDelay as HEARSAY_REPAIR_PULL_DELAY; socket.path is
# HEARSAY_SOCKET; lists are separated by commas. Durations are written 500ms, 5s, 10m, 24h, 7d; sizes 512B, 64KiB, 16MiB,
# 1GiB. Relative paths start from the directory of the file they stand in; "~/" is the home directory.

# Directory of this replica: identity, store, address book. Made with mode 0700; one daemon at a time. Never start a copy
# of it beside the original: both would write under one identity.
# Default: /var/lib/hearsay for root, else $XDG_STATE_HOME/hearsay or ~/.local/state/hearsay.   Flag: --data DIR
data:

socket:
  # Unix socket for "hearsay" and for applications; at most about 100 bytes long.
  # Default for the default data directory: /run/hearsay/hearsay.sock for root, else $XDG_RUNTIME_DIR/hearsay.sock.
  # For any other data directory, or without XDG_RUNTIME_DIR: hearsay.sock inside it.          Flag: --socket PATH
  path:
  # Who may use the map: permission bits of the socket file. Whoever can write to it can read and change everything.
  # 0660 together with group lets the applications of a group in; they must be able to enter its directory, too.
  mode: 0600
  # Name or number of the group that owns the socket file. Default: the daemon's own group.
  group:

# Where other daemons reach this one (multiaddrs; several are allowed). The default is reached from this machine alone, and
# port 0 takes any free port: safe to start, several at once. A fleet wants an address of the network and a fixed
# port, such as /ip4/0.0.0.0/tcp/4001; that needs networkKey, since otherwise anyone could join.  Flag: --listen MULTIADDR
listen:
  - /ip4/127.0.0.1/tcp/0

# What to tell others instead of the addresses listened on: behind NAT, in containers. Empty: tell those.
announce: []

# Daemons to find the others through, dialled again and again for as long as this one runs; two or three that are usually up
# are enough, since daemons remember whom they met. None, and nobody remembered: this daemon waits to be dialled, and counts
# itself complete from the start. Else it is complete once it has pulled from a complete peer.   Flag: --bootstrap MULTIADDR
bootstrap: []

# Other ways to find the fleet than bootstrap.
discovery:
  # true: daemons of one fleet on one local network find each other by mDNS, without any address in bootstrap. It needs a network key,
  # addresses of a private network, and multicast between the machines (UDP port 5353). Fleets on one network do not
  # disturb each other. A daemon with it has peers to wait for, so exactly one of a new fleet is told first: true.
  mdns: false

# Path of the key file that admits daemons to this fleet, mode 0600, the same on all ("hearsay network-key" makes
# one). None: the map is local to this machine, and listen must be on loopback.              Flag: --network-key FILE
networkKey:

# true: a store that was begun without a network key is taken into the cluster of this one, with all that is in it. Once done it
# does nothing, and a store of another cluster is still refused. Back up the directory first; the old store stays in it as
# store.local until you delete it.                                                                 Flag: --adopt
adopt: false

# Peer ids ("hearsay id" prints one) of the daemons that are admitted, of all that have the network key; the same on all
# daemons. "hearsay allow" changes the list while the daemon runs, and what it changed holds over restarts, also against
# what stands here. None: everyone who has the key. An empty list, []: nobody, until "hearsay allow add".
allow:

# What people call this daemon, in status and logs; need not be unique. Default: the host name.   Flag: --name NAME
name:

# Say true on exactly one daemon of a new fleet that has bootstrap peers everywhere: somebody must be complete
# first, or all wait for each other. Later it changes nothing.                                      Flag: --first
first: false

log:
  # trace, debug, info, warn, error, fatal or silent.                                          Flag: --log-level LEVEL
  level: info
  # true: for people. false: one JSON object a line. auto: for people when standard output is a terminal.
  pretty: auto

# Repair finds and heals whatever gossip lost. While all agree it costs a few digests of about 100 bytes per interval.
repair:
  # Time within which a daemon compares itself with four of its peers; with fewer, with all of them. Any of them can tell of a
  # change that was lost: this is the longest that one usually stays unnoticed. From 100ms to 1h.
  interval: 5s
  # Each wait is longer or shorter by up to this fraction of interval, so that a fleet does not beat in step. From 0 to 0.5.
  jitter: 0.25
  # A change that is missing for less than this is left to gossip, which is usually about to bring it. Above the usual delay of
  # gossip (tens of milliseconds on a LAN, up to gossip.heartbeat otherwise), below interval. On a new connection it is not waited for.
  pullDelay: 1s
  # A change of which only the successor has come is asked for after this. Smaller heals faster, larger asks less often for what
  # is only out of order; below pullDelay, since a gap is better evidence of loss than a difference.
  gapDelay: 300ms
  # A repair session without progress for this long is given up; what it brought stays. Must suffice for windowBytes over
  # the slowest link: 1MiB in 30s is 280 kbit/s.
  sessionTimeout: 30s
  # How much of a pull is under way to one peer at a time. Memory: up to sessionsMax times this. Throughput over a distance:
  # this per round trip, so 1MiB at 100ms is 10 MiB/s. From 64KiB to 16MiB.
  windowBytes: 1MiB
  # Repair sessions answered at a time; one more asker hears "busy" and comes back. From 1 to 64.
  sessionsMax: 4
  # What all pulls that this daemon answers may send in a second, together: repair must not starve what users do. From 64KiB
  # to 1024MiB. While the daemon is read or written they send at most 10,000 keys a second besides, whatever this says.
  bytesPerSecond: 64MiB
  # A guard against a daemon that lost values and does not know it: when peers say, within an hour, of more keys than this (or
  # than a hundredth of all, if that is more) that values of them are gone, and nothing but the missing value says so, such keys
  # stay until two peers know it, each by itself, until "hearsay removals approve", or for removalHold. Deletes that peers still
  # remember are not counted; and as many keys more may go as this daemon has missed changes in that hour, each of which may have
  # removed one. 0 leaves the hundredth. Up to 1000000000.
  removalsMax: 1000
  # How long such removals are held back before they are applied, with an error in the log: time for somebody to look. Until
  # then the daemons differ. From 1m to 30d.
  removalHold: 6h

# Gossip brings changes at once; what it loses, repair brings after repair.interval.
gossip:
  # false: nothing is broadcast and nothing heard; changes travel by repair alone. The same on all daemons, or those with true
  # wait in vain for those with false.
  enabled: true
  # A larger value is only announced in a broadcast and then pulled from a neighbour; a smaller one travels in it, several times
  # to each daemon. From 0B (announce everything) to 48KiB.
  inlineBytes: 16KiB
  # The period in which gossipsub mends its mesh and recovers recent messages. From 100ms to 1m.
  heartbeat: 1s

# Bounds for writes to this daemon and for its memory. What other daemons wrote is always taken, up to the bounds of the
# protocol: keys of 1KiB, values of 16MiB. A daemon that meets a bound answers with a code, and loses nothing that it acknowledged.
limits:
  # Largest value that may be written here; at most 16MiB.
  valueBytes: 16MiB
  # Concurrent values of one key: a write that would make more is refused until one that has seen them has merged them. At most 64.
  siblings: 64
  # Writes that wait for the disk; beyond it a writer hears OVERLOADED. At least valueBytes.
  writeQueueBytes: 64MiB
  # Messages from peers that wait to be worked on; beyond it they are dropped, counted, and healed by repair. At least 17MiB,
  # the largest message.
  inboxBytes: 64MiB
  # Changed keys that wait for one slow reader of "watch"; beyond it the reader is told to read anew.
  watchKeys: 10000
  # Readers of "watch" at a time. Memory: up to this times watchKeys keys.
  watchersMax: 256

# An item past its expiry is hidden at once and removed from the store at expiry + skew + grace.
expiry:
  # How far apart the clocks of the fleet may be. A peer further off is shown, and nothing is removed while clocks are in doubt.
  skew: 1m
  # Further wait, so that a daemon whose clock is corrected has not yet removed what is still alive. At least 1m: digests compare
  # what expires after the current minute, which must be there on every side.
  grace: 10m
  # Time between two looks for what can be removed.
  purgeInterval: 30s

connections:
  # Links to other daemons that this one makes by itself. In a fleet of up to one more than this everyone is linked with everyone.
  # In a larger one each is linked with some, at random and so that the mesh holds together; beyond 5/3 of this, links are
  # given up. Where all are linked a change reaches each daemon once; in a larger fleet daemons pass it on, and each hears it
  # about five times. More links cost memory, and an uplink as many copies of what is written here. From 6 to 1000.
  wanted: 24
  # Connections to other daemons, both directions, at most. Each costs about 150 KiB of memory. From 2 to 10000.
  max: 100
  # A peer that does not answer is dialled again after 1s, 2s, 4s and so on up to this, for as long as the daemon runs.
  dialBackoffMax: 1m

# The replica's copy on disk. Memory has everything as well, and is what a daemon answers from.
store:
  # The whole store is read and checked in the background once in this time, slowly (4 MiB a second, more if that would take
  # longer than half of it). What is found damaged is written anew from memory: nothing is lost, as it would be if the next
  # start found it. "hearsay verify" checks now. 0s: never. At most 30d.
  scrubInterval: 24h
