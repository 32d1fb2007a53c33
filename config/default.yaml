# All settings of hearsayd, with their default values.
#
# Write a file with only the lines that you change:   hearsayd --config FILE     (or HEARSAY_CONFIG=FILE)
#
# A flag wins over the environment, the environment over the file, and the file over these defaults. Every setting has a
# variable: HEARSAY_ and its path in capitals, for example HEARSAY_REPAIR_PULL_DELAY for repair.pullDelay. The variable of
# socket.path is HEARSAY_SOCKET. Lists in variables are separated by commas.
#
# Durations look like 500ms, 5s, 10m, 24h or 7d, sizes like 512B, 64KiB, 16MiB or 1GiB. A relative path begins at the directory
# of its file; "~/" is your home directory.

# Directory with the data of this daemon: its identity, the store, the known addresses. The daemon creates it with mode 0700.
# Only one daemon may use it. Never run a second daemon on a copy: both would have the same identity.
# Default: /var/lib/hearsay for root, else $XDG_STATE_HOME/hearsay or ~/.local/state/hearsay.   Flag: --data DIR
data:

socket:
  # Unix socket for "hearsay" and for applications; at most about 100 bytes long.
  # Default for the default data directory: /run/hearsay/hearsay.sock for root, else $XDG_RUNTIME_DIR/hearsay.sock.
  # For any other data directory, or without XDG_RUNTIME_DIR: hearsay.sock inside it.          Flag: --socket PATH
  path:
  # Who may use the map: permission bits of the socket file. Every user that can write to the socket can read and change the
  # whole map. To let the applications of a group in, set 0660 and group. They must be able to enter the directory, too.
  mode: 0600
  # Name or number of the group that owns the socket file. Default: the daemon's own group.
  group:
  # The map of requests that name none, and of Redis clients (docs/concepts/maps.md). own: the own map of a leaf. Default: default.
  map:

# More unix sockets, at most 16, for programs that may only read or are in another group (docs/operating/setup.md). In a variable, use JSON.
#   - path: /run/hearsay/read.sock
#     access: read       # or full
#     protocol: http     # or redis. Default: http
#     group: apps        # Default: the daemon's own group
#     mode: 0660         # Default: 0660
#     map: orders        # It serves only this map, and no administration. Default: default, or the map in a path
extraSockets: []

# The HTTP API for other machines and containers (docs/guides/remote.md). Administration stays on the unix socket.
http:
  # TCP address, such as 0.0.0.0:7480. It needs tokens, and TLS unless it is on loopback. Default: none.
  listen:
  # Files with bearer tokens, at most 16. Each has one token per line, and is as private as redis.passwordFile. A change works
  # within a second. In a variable, use JSON.
  #   - file: /etc/hearsay/write.token
  #     access: write      # or read
  #     map: orders        # Default: default
  tokens: []
  # Certificate chain in PEM. With it, http.listen accepts only TLS. A renewed file is used from the next connection on.
  tlsCertFile:
  # Its unencrypted private key in PEM, as private as the tokens.
  tlsKeyFile:
  # true: a proxy ends TLS, so listen needs no certificate on any address. Only the proxy should be able to reach it.
  behindTlsProxy: false
  # Origins of browser pages that may use the port, such as https://app.example. They need a token too.
  allowOrigins: []

# Clients that speak the Redis protocol (docs/reference/redis.md).
redis:
  # Their unix socket, with the mode and the group of the socket above. off: none.
  # Default: beside the socket above, for example hearsay-redis.sock beside hearsay.sock.      Flag: --redis-socket PATH
  socket:
  # TCP address for clients that cannot use a unix socket, such as 127.0.0.1:6379. Every user of this machine can connect to it,
  # so it needs passwordFile. Default: none.
  listen:
  # true: listen may be an address that other machines or containers can reach, such as 0.0.0.0:6379.
  allowRemote: false
  # File with the password for redis.listen in one line, with mode 0600, or of root with mode 0440 and a group of the daemon.
  passwordFile:
  # Certificate chain in PEM. With it, redis.listen accepts only TLS. A renewed file is used from the next connection on.
  tlsCertFile:
  # Its unencrypted private key in PEM, as private as passwordFile.
  tlsKeyFile:
  # true: until the daemon has copied the map, commands are answered with LOADING, as by a Redis that is starting.
  # false: they are answered at once, and a missing key may still arrive. Only SETNX and the other writes with NX get LOADING.
  loadingUntilReady: true
  # true: FLUSHDB may delete all keys of a database, on all machines.
  allowFlush: false
  # The keyspace events of every map, in the letters of Redis's notify-keyspace-events, such as KEA. CONFIG SET changes them
  # until the next restart. Default: none.
  notifyKeyspaceEvents:

# For Prometheus and for probes.
metrics:
  # TCP address that serves /metrics, /livez, /healthz and /readyz, such as 0.0.0.0:9464. It has no password, shows no keys, and
  # accepts no writes. Default: none.
  listen:

# Addresses on which other daemons can connect to this one. The default works only on this machine, and port 0 takes any free
# port, so that several daemons can start at once. In a fleet, use an address of the network and a fixed port, such as
# /ip4/0.0.0.0/tcp/4001. This needs networkKey.                                                   Flag: --listen MULTIADDR
listen:
  - /ip4/127.0.0.1/tcp/0

# Addresses that other daemons are told to use, if they cannot use the listen addresses: behind NAT, in a container.
# Empty: the listen addresses.
announce: []

# Bootstrap peers, through which this daemon finds the fleet. It tries them for as long as it runs. Two or three that are
# usually up are enough, because daemons remember each other. With bootstrap peers, a daemon is complete after it has copied the
# map from a complete peer. Without any, and if it remembers none, it waits until others connect, and is complete from the
# start. A DNS name stands for all its addresses.                                            Flag: --bootstrap MULTIADDR
bootstrap: []

# For networks that allow only HTTPS: listen, announce and bootstrap also take WebSockets, such as wss://hub.example/hearsay or
# ws://127.0.0.1:4002. Their dials go through the proxy in HTTPS_PROXY, unless NO_PROXY has the host.
websocket:
  # PEM file with the certificate, for a wss address in listen. A renewed one is used without a restart.
  tlsCertFile:
  # PEM file with its private key, with mode 0600.
  tlsKeyFile:
  # PEM file with the certificates that a dial to a wss address trusts, such as a private CA. Empty: the public ones of Node.
  tlsCaFile:

# Ways to find the fleet without bootstrap addresses.
discovery:
  # true: the daemons of a fleet find each other on a local network with mDNS. This needs a network key, addresses of a private
  # network, and multicast between the machines (UDP port 5353). Several fleets can share a network. In a new fleet, set
  # first: true on exactly one daemon.
  mdns: false

# Path of the key file of the fleet, with mode 0600 and the same on all machines ("hearsay network-key" makes one). Every daemon
# that has it can join. Without it only daemons of this user can, and listen must be on loopback.     Flag: --network-key FILE
networkKey:

# true: begin a new fleet. The daemon makes a network key, an admin key and a roster, and keeps the data that it has. Give it to one
# machine, and tickets to the others. A daemon that has a roster ignores it.                                  Flag: --init
init: false

# A ticket that "hearsay fleet invite" has printed. With it the daemon joins a fleet that has a roster, and gets its key file and its
# name. A daemon that has joined ignores it. With a roster, listen is by default on all IPv4 addresses.        Flag: --join TICKET
join:

# Path of a file that has the ticket. Other users may see a flag, but not this file.                        Flag: --join-file FILE
joinFile:

# true: a daemon that has not joined yet waits until a member redeems its ticket, with a backoff of up to connections.dialBackoffMax.
# Without it, the daemon exits if none can be reached. A used, expired or revoked ticket always ends it. The systemd unit sets this.
joinWait: false

# true: take a store that was begun without a network key, with all its data, into the fleet of this key. It works once, and
# changes nothing afterwards. A store of another fleet is still refused. Back up the directory first. The old store stays there
# as store.local until you delete it.                                                                        Flag: --adopt
adopt: false

# Peer ids of the daemons that may connect, the same on all daemons ("hearsay id" prints one). They also need the network key.
# "hearsay allow" changes the list while the daemon runs. Its changes survive restarts, and win over this setting.
# Default: every daemon with the key may connect. An empty list, []: none may, until "hearsay allow add".
allow:

# Name of this daemon in status and logs. Set a different one on each machine: a new daemon replaces a silent one on which the
# same name was set, and the fleet stops waiting for that. Default: the host name, which replaces nobody.   Flag: --name NAME
name:

# true: this is the first daemon of a new fleet. Set it on exactly one daemon (docs/operating/setup.md).
# On later starts it has no effect.                                                                   Flag: --first
first: false

# Instead of first, for identical daemons such as pods behind one DNS name. A new fleet becomes complete when this many new daemons
# have met, this one included, and every bootstrap address has answered. A daemon that finds an existing fleet copies it. From 1 to
# 1000. Default: none.                                                                       Flag: --bootstrap-expect N
bootstrapExpect:

# A stopping daemon refuses writes, and waits until a peer has stored what only it has. This is the longest wait. Give the daemon
# some seconds more before it is killed: Docker allows 10s by default, Kubernetes 30s. 0s: do not wait. At most 1h.
# The rest of this time may be used to write an image of a large map, which makes the next start faster.
drainTimeout: 20s

# Who is expected to be running (docs/operating/membership.md).
members:
  # true: every stop is a "hearsay leave", and the others forget this daemon after an hour of silence. For ephemeral disks.
  leaveOnStop: false
  # A silent member is missing, is dialled, blocks reads with --max-staleness, and holds up the expired keys that it knows, until
  # it is removed. This setting ends that after a time. What the member has extended is then lost, and two sides of a partition
  # meet again only through a roster, bootstrap addresses or mDNS. From 10s to 3650d. Default: never.
  forgetAfter:

log:
  # trace, debug, info, warn, error, fatal or silent.                                          Flag: --log-level LEVEL
  level: info
  # true: text for people. false: one JSON object per line. auto: text if standard output is a terminal.
  pretty: auto

# Anti-entropy finds and fetches the changes that gossip lost. While all daemons agree, each comparison costs about 100 bytes.
repair:
  # In this time a daemon compares itself with four of its peers, or with all if it has fewer. Each of them can notice a lost
  # change, so a lost change usually stays unnoticed for at most this long. From 100ms to 1h.
  interval: 5s
  # Each wait is longer or shorter by up to this fraction of interval, so that the daemons do not all compare at the same
  # moment. From 0 to 0.5.
  jitter: 0.25
  # How long a change must be missing before this daemon asks for it. Until then gossip will probably bring it. Choose more than
  # gossip usually takes (tens of milliseconds on a LAN, otherwise up to gossip.heartbeat), but less than interval. On a new
  # connection the daemon asks at once.
  pullDelay: 1s
  # The same for a change of which a later one has already arrived: then it was probably lost. Less repairs faster; more avoids
  # questions for changes that only arrive in another order. Choose less than pullDelay.
  gapDelay: 300ms
  # A session without progress for this long is aborted; the changes that it has brought stay. Each piece of a large value counts
  # as progress, so a transfer may take any time.
  sessionTimeout: 30s
  # The most data of a pull that is sent to a peer before it confirms; a slow link gets less. Needs up to sessionsMax times as much
  # memory. At most this much is sent in each round trip. So an RTT of 200ms limits a pull to 5 MiB/s with 1MiB, and to 10 MiB/s
  # with 2MiB, which is all that a connection carries. More helps only if the disk of the receiving daemon is slow.
  # From 64KiB to 16MiB.
  windowBytes: 1MiB
  # How many peers this daemon answers at a time in each map, besides those on slow links. The next one is told "busy", and
  # tries again later. From 1 to 64.
  sessionsMax: 4
  # Rate limit for all peers that pull one map from this daemon, to keep the latency of clients low. From 64KiB to
  # 1024MiB. While programs read or write, it also sends at most 10,000 keys a second.
  bytesPerSecond: 64MiB
  # Protects against a daemon that lost data without noticing: it would tell its peers that the keys were deleted. If peers report
  # within an hour that more keys than this were deleted (or more than 1 % of all keys, if that is more), and nothing proves it,
  # the keys are kept. They are deleted when two peers confirm it independently, after "hearsay removals approve", or after
  # removalHold. Deletes that peers still remember are not counted. If this daemon missed changes in that hour, the limit is higher
  # by their number, because each may have been a delete. 0: only the 1 %. Up to 1000000000.
  removalsMax: 1000
  # After this time such keys are deleted even without a confirmation, with an error in the log. Until then the daemons have
  # different data, and somebody can decide. From 1m to 30d.
  removalHold: 6h

# The writes of each other daemon show whole and in their order (docs/concepts/order.md).
order:
  # How long a write waits for earlier ones of a daemon that is alive, such as a large value on a slow link. Then it is shown out of
  # order, and the status says so. A catch-up that takes longer is shown as it arrives. From 0s to 1d.
  wait: 10s

# Gossip brings changes at once. If it loses one, anti-entropy brings it within about repair.interval.
gossip:
  # false: this daemon neither sends nor receives gossip, and changes arrive only by anti-entropy. Use the same value on all daemons.
  enabled: true
  # A smaller value is sent as part of the broadcast, and reaches each daemon several times. A larger one is only announced, and
  # each daemon fetches it once from a neighbour. From 0B (announce all values) to 48KiB.
  inlineBytes: 16KiB
  # How often gossipsub maintains its mesh, and recovers recent messages. From 100ms to 1m.
  heartbeat: 1s

# Limits for writes on this daemon and for its memory. A request beyond a limit gets an error code, and no acknowledged write is
# lost. Writes of other daemons are accepted up to the limits of the protocol (keys of 1KiB, values of 16MiB), while there is memory.
limits:
  # Largest value that may be written here; at most 16MiB.
  valueBytes: 16MiB
  # Largest number of concurrent values of a key. A write that would make more is refused until the values are merged. At most 64.
  siblings: 64
  # Size of all writes that wait for the disk. Further ones are refused with OVERLOADED. At least valueBytes.
  writeQueueBytes: 64MiB
  # Size of all messages from peers that wait to be processed. Further ones are dropped and counted, and anti-entropy brings
  # what they had. At least 17MiB, the largest message. A sixteenth of the heap or of limits.memory applies, if that is less.
  inboxBytes: 64MiB
  # How much memory the daemon may use for its heap and the values of the map. When it is nearly full, and no more values can
  # move to the disk (store.valuesOnDisk), writes that make the map larger are refused (MEMORY_FULL).
  # From 64MiB. Default: three quarters of the memory of the machine or container, and less
  # below 768MiB: 320MiB of 512, 128MiB of 256. The heap has a limit of its own:
  # raise it with NODE_OPTIONS=--max-old-space-size=MIB.
  memory:
  # How many changed keys may wait for a slow reader of "watch". After that the reader must read the keys again.
  watchKeys: 10000
  # Largest number of readers of "watch" in each map. Needs memory for up to this times watchKeys keys.
  watchersMax: 256

# An expired value is hidden at once. It is deleted when all members have confirmed that none of them has extended its TTL
# (docs/concepts/expiry.md).
expiry:
  # Largest normal clock skew in the fleet. "hearsay peers" shows each peer that differs by 30s or more. A member
  # whose clock is further behind refuses to change keys that have expired for the majority.
  skew: 1m
  # Values with a TTL of data format 1 are deleted after skew + grace. At least 1m, because daemons compare those that expire
  # after the current minute.
  grace: 10m
  # A string that is written here with a TTL gets a fixed one if its key begins with one of these, in any database. For Redis
  # clients, which cannot say "--fixed". EXPIRE, PERSIST, APPEND and INCR are refused on such a key.
  fixedPrefixes: []
  # How often garbage collection deletes expired values. Sooner if memory is short.
  purgeInterval: 10s

connections:
  # How many connections to other daemons this one opens by itself. If the fleet has at most one daemon more than this, all are
  # connected with each other, and a change reaches each daemon once. In a larger fleet each daemon is connected with some others,
  # chosen at random; they pass changes on, and each change arrives up to about four times. Connections beyond 5/3 of this are closed.
  # More connections need more memory, and a change that is written here is sent once to each. From 6 to 1000.
  wanted: 24
  # Largest number of connections to other daemons, in both directions. A hub needs one for each spoke; further ones are refused,
  # and both sides say why. Each needs about 150 KiB of memory. From 2 to 10000.
  max: 100
  # Largest number of leaves that a member serves at one time. They do not count towards max. Further ones go to another member.
  # From 0 to 10000.
  leaves: 2000
  # If a dial fails, the daemon tries again after 1s, 2s, 4s and so on, up to this time, for as long as it runs. It does not wait
  # when a probe shows that the peer is back. Bootstrap names are resolved again at least this often.
  dialBackoffMax: 1m
  # A silent connection is pinged after this time, and closed if nothing arrives for as long again. Of the two ends of a
  # connection, the longer time counts. From 1s to 1h.
  pingAfter: 15s
  # true: this daemon is on a metered link. Its peers then compare with it no more often than its own repair.interval says,
  # and it probes lost peers only after a change of its own network.
  metered: false
  # Pulls are compressed on each link whose two ends allow it. false: no link of this daemon is compressed, in either direction.
  # Choose that if the size of the encrypted traffic must reveal nothing about the contents (docs/operating/networks.md).
  compression: true

# The copy of the map on the disk. The daemon answers from memory, which has all keys, and as many values as fit.
store:
  # How often the whole store is scrubbed in the background. The scrub is slow (4 MiB a second, or more if it would take longer than
  # half of this time). Corruption is repaired from memory without loss; corruption that is only found at the next start may
  # lose data. "hearsay verify" checks the store now. 0s: never. At most 30d.
  scrubInterval: 24h
  # When memory nears its bound, the oldest values move to a temporary file in the data directory, which a start after a crash writes again.
  # false: all values stay in memory, and the map is full sooner. Choose that for flash that must last.
  valuesOnDisk: true
