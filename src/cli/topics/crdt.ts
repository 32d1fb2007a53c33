export const crdt = `
DATA TYPES AND HOW THEY MERGE

The map is a CRDT (conflict-free replicated data type). Daemons that have seen
the same changes have the same data, in whatever order the changes arrived.
Concurrent writes merge by the data type of the key:

  string    A multi-value register. Concurrent values stay as siblings, and
            reads show the one with the latest timestamp.
  counter   A PN-counter. Every increment and decrement counts, on both sides
            of a partition. Two machines can return the same number.
  hash      A map. Each field merges as a string or a counter does.
  set       An observed-remove set. An add wins over a concurrent remove.
  zset      A sorted set. Increments of a score add up; of concurrent scores
            the latest stays, or the greatest with "zadd --greater".
  list      Concurrent pushes all stay, ordered by time. Two machines can pop
            the same element.

A delete removes only what its daemon has seen, so a concurrent write survives
it. A TTL applies to the whole key.

"hearsay type KEY" prints the type. A command for another type fails with
WRONG_KIND, but "put" and "del" replace or delete a key of any type.

SEE ALSO
  hearsay help consistency, siblings, deletes, expiry
  hearsay help incr, hset, sadd, zadd, rpush, batch
`
