export const redis = `
REDIS CLIENTS

The daemon speaks the Redis protocol (RESP2 and RESP3), with strings, hashes,
sets, sorted sets, lists, transactions, Pub/Sub and Lua scripts. Redis clients
and "hearsay" share one map.

CONNECT

The daemon listens on hearsay-redis.sock, beside its control socket:

  $ redis-cli -s /run/hearsay/hearsay-redis.sock set greeting hello

A TCP listener needs a password:

  redis:
    listen: 127.0.0.1:6379
    passwordFile: /etc/hearsay/redis.password

For other machines add redis.allowRemote, and TLS with redis.tlsCertFile and
redis.tlsKeyFile.

WHAT DIFFERS FROM REDIS

  - Each daemon decides alone. SET NX, WATCH and MULTI work on one daemon, but
    do not lock between machines. INCR gives no unique ids.
  - A write is acknowledged after fsync. Use pipelines for throughput.
  - Two machines can pop the same element. So job queues do not run: there are
    no blocking pops, no LMOVE and no streams. "hearsay doctor" names the
    commands that were refused.
  - A new daemon answers while it is still syncing, so a key may look absent.
    With redis.loadingUntilReady it answers LOADING instead.

docs/redis.md lists the commands, and the libraries that were tested.

MIGRATE FROM REDIS

  $ hearsay import redis://cache.internal:6379
  $ hearsay import dump.rdb

SEE ALSO
  hearsay help consistency, crdt, config, import
`
