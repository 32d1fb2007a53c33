export const upgrade = `
ROLLING UPGRADES

Old and new daemons work together, and a newer hearsay opens older data. Upgrade
one daemon at a time:

  1. Stop it, install the new version, and start it.
  2. Wait until "hearsay status" says complete.

THE FORMAT

Version 0.3.0 adds format 2, for its TTLs, sorted sets, lists and float
counters. The fleet switches automatically when every member can read it, absent
members too. The line "format" of "hearsay status" shows who holds it back. If
that member will not return:

  $ hearsay forget --fleet NAME

ROLLBACK

The switch is final. Afterwards an older hearsay refuses the data directory
(STORE_FROM_FUTURE), and the fleet refuses an older daemon (UNKNOWN_VERSION).

To keep a rollback possible, set upgrade.format to 1 on at least one member,
before its first start with 0.3.0. Remove the setting before a rollback, because
older versions reject it. Restart that member without it to switch.

SEE ALSO
  hearsay help backup, forget, config
`
