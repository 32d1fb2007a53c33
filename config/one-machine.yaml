# Several daemons on one machine: to try hearsay, to develop against it, in tests.
#
#   hearsayd --config one-machine.yaml --data a
#   hearsayd --config one-machine.yaml --data b --bootstrap ADDRESS-OF-a
#
# This file has only settings that differ from the defaults, with the reason. "hearsay help config" has all. The daemons listen
# on loopback and on any free port, as by default, so they need no network key.

repair:
  # A comparison over loopback costs microseconds, and nobody wants to wait for seconds in a test.
  interval: 1s
  # Gossip takes a millisecond or two here. A change that is missing for longer was lost.
  pullDelay: 200ms
  # On loopback, changes in the wrong order arrive almost together.
  gapDelay: 50ms
  # No connection is slow here. Anti-entropy without progress means that the other process is stopped.
  sessionTimeout: 10s

gossip:
  # A new daemon takes part in gossip at the next heartbeat. With few processes a heartbeat costs almost nothing.
  heartbeat: 300ms

expiry:
  # All daemons use the same clock. They can differ only by the time that a message takes.
  skew: 1s
  # The smallest value that is allowed: no clock has to be corrected.
  grace: 1m

connections:
  # Daemons are often stopped and started here, and an attempt to connect costs nothing.
  dialBackoffMax: 2s
  # Each daemon has the whole map in memory, so few of them fit on one machine.
  max: 32
