# Machines in one network: a rack, a hall, an office. Latency below a few milliseconds, 1 Gbit/s or more, clocks by NTP.
#
# Copy it to /etc/hearsay/hearsay.yaml, and put the key file next to it. Start one daemon of a new fleet with --first or "first: true",
# once. The others find it. This file has only settings that differ from the defaults, with the reason. "hearsay help config" has all.

# Every address of this machine. The port is fixed, so that others find it again and a firewall can open it.
listen:
  - /ip4/0.0.0.0/tcp/4001

discovery:
  # Machines in one network receive each other's multicast, so no address has to be configured. If a switch or a cloud drops
  # multicast, add two or three machines to bootstrap. You may use both.
  mdns: true

# Required when other machines can reach this daemon. Make it once for the whole fleet: "hearsay network-key > fleet.key".
networkKey: /etc/hearsay/fleet.key

repair:
  # Gossip takes milliseconds here. If a message was lost, gossipsub recovers it at its next heartbeat, on average after 500ms.
  pullDelay: 500ms
  # Changes that take different paths arrive only some milliseconds apart.
  gapDelay: 100ms
  # A LAN never stalls for this long, so a shorter timeout is safe, and a stopped peer is noticed sooner.
  sessionTimeout: 15s
  # A quarter of 1 Gbit/s: while a new daemon copies the map, the network stays usable for others.
  bytesPerSecond: 32MiB

expiry:
  # With NTP in one network, clocks differ by milliseconds. A larger difference is a fault that should be reported.
  skew: 10s

connections:
  # An attempt to connect costs nothing here, and a machine that has refused is tried again sooner.
  dialBackoffMax: 15s
