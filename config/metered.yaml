# A device on a metered link, which dials out to one or two hubs. The hubs need no setting for it.
#
# The price is slow failure detection. If the line breaks silently, both ends notice it after up to 11 minutes. Until then writes
# stay on their side. A change that gossip lost arrives within about 6 minutes. A hub that was down for long is found again within
# 15 minutes. Only a change of the device's own network, such as a new address, is noticed at once.
#
# Copy it to /etc/hearsay/hearsay.yaml, and put the key file next to it. Under bootstrap, write the hubs. This file has only
# settings that differ from the defaults, with the reason. "hearsay help config" has all.

# Without an address no other daemon dials this one, so it is connected only to daemons that listen.
listen: []

# Required when the hub can be reached from other machines. Make it once for the whole fleet: "hearsay network-key > fleet.key".
networkKey: /etc/hearsay/fleet.key

repair:
  # Each comparison costs about 500 bytes with its packet headers.
  interval: 5m
  # Gossip may take this long on a mobile line, with a lost packet that is sent again.
  pullDelay: 5s
  # When a packet is lost, later changes arrive a round trip earlier than the lost one.
  gapDelay: 2s
  # A mobile line may stall for minutes, and what is sent again costs again.
  sessionTimeout: 10m

gossip:
  # With two hubs a value in a broadcast arrives twice. A larger one is announced, and fetched once.
  inlineBytes: 4KiB

expiry:
  # A device without a battery for its clock may be wrong by minutes until it has found a time server.
  skew: 5m
  # A device may be offline for some time. What it may have extended is kept this long, even if it takes much memory.
  grace: 1h

connections:
  # Each connection costs its comparisons and pings, so as few as the setting allows.
  wanted: 6
  # Each attempt on a hub that is down costs a DNS query and some packets.
  dialBackoffMax: 15m
  # Many mobile networks drop a connection that is idle for five minutes. Lower this if yours does it earlier.
  pingAfter: 4m
  # Otherwise the hub would compare with this device every few seconds.
  metered: true
