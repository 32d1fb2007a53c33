export const siblings = `
CONCURRENT VALUES OF ONE KEY

Two machines may write the same key without knowing of each other's write.
hearsay keeps both values: they are siblings. So no machine has to ask another
one before it writes, and no acknowledged write disappears.

WHAT A READ SHOWS

"hearsay get KEY" shows one sibling, the same one on every daemon: the one with
the latest time. It says so when there are others:

  $ hearsay get color --all        every sibling: value, dot, time, writer

HOW TO MERGE THEM

Write the key once more. An ordinary "put" replaces everything that its daemon
has of the key.

To be sure that you replace only what you have read, write with its token. A
value that arrived in between then stays as a sibling:

  $ hearsay get color --all --json | jq -r .token
  $ hearsay put color blue-green --version-token TOKEN

A delete works the same way. A token names at most 256 values: if a key has
more, write it without a token.

HOW MANY THERE CAN BE

A write that would make more than 64 siblings of a key is refused with
TOO_MANY_SIBLINGS (limits.siblings lowers the number). This happens only to
programs that write with old tokens again and again. Values from other daemons
are always accepted.

HOW TO AVOID THEM

Give each writer its own keys (services/api/HOST instead of services/api), or
write each key from one machine only.

Or use a CRDT, such as a counter, a hash or a set: those merge automatically
("hearsay help crdt").

SEE ALSO
  hearsay help consistency, clocks, deletes
  hearsay help get, put
`
