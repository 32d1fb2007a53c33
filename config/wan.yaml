# Machines that are far apart: several sites, clouds, devices on slow or metered lines. Latency of 50 to 300 ms, some packet loss,
# uplinks of a few Mbit/s, clocks that may be wrong.
#
# Copy it to /etc/hearsay/hearsay.yaml, and put the key file next to it. Under bootstrap, write two or three machines that all
# others can reach. If this machine is behind NAT, write its public address under announce. This file has only settings that differ
# from the defaults, with the reason. "hearsay help config" has all.

# Every address of this machine. The port is fixed, for port forwarding and firewalls.
listen:
  - /ip4/0.0.0.0/tcp/4001

# Required when other machines can reach this daemon. Make it once for the whole fleet: "hearsay network-key > fleet.key".
networkKey: /etc/hearsay/fleet.key

repair:
  # Each comparison costs a round trip, and bytes on a metered line.
  interval: 15s
  # Gossip may take this long: two or three hops of 100 to 300 ms, and a lost packet that is sent again.
  pullDelay: 3s
  # When a packet is lost, later changes arrive a round trip earlier than the lost one.
  gapDelay: 1s
  # A distant line may stall for a minute or two, and a new session would send the current value again.
  sessionTimeout: 3m
  # More than the 2MiB that a connection carries per round trip, so that the sender need not wait for the disk of the receiver.
  windowBytes: 4MiB
  # Uplinks are slow: answer few peers at a time, so that each makes progress.
  sessionsMax: 2
  # About 32 Mbit/s: a good uplink carries this and has room for other traffic.
  bytesPerSecond: 4MiB

gossip:
  # A value in a broadcast is sent to several neighbours, and most have it already. A larger value is only announced, and then
  # fetched once. That takes one more round trip.
  inlineBytes: 4KiB

expiry:
  # A device without a battery for its clock may be wrong by minutes until it has found a time server.
  skew: 5m
  # A site may be partitioned for some time. What it may have extended is kept this long, even if it takes much memory.
  grace: 1h

connections:
  # A change that is written here is sent once over each connection. With few connections the slow uplink carries less, but
  # changes need one or two hops more.
  wanted: 8
  # A site may be down for a long time, so it need not be dialled every minute. Probes find it when it is back.
  dialBackoffMax: 5m
