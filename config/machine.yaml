# The settings of the machine's daemon: /etc/hearsay/hearsay.yaml. "hearsay help config" has all of them.
#
# "hearsayd --init --service" begins a fleet, and "hearsayd --join TICKET --service" joins one. Neither needs a change here.
# Otherwise the daemon listens on loopback only. For a fleet with a key file alone, do this before its first start:
#
#   1. On one machine: hearsay network-key > /etc/hearsay/fleet.key. Copy that file to the others.
#   2. On each: chown hearsay /etc/hearsay/fleet.key && chmod 0600 /etc/hearsay/fleet.key
#   3. Remove the # before the settings below. One machine of a new fleet has "first", and the others have "bootstrap".
#   4. systemctl enable --now hearsayd

#networkKey: /etc/hearsay/fleet.key
#listen: [/ip4/0.0.0.0/tcp/4001]
#first: true
#bootstrap: [/dns4/first.example/tcp/4001]
