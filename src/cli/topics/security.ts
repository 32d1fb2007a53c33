export const security = `
AUTHENTICATION AND ACCESS CONTROL

TWO KINDS OF ACCESS

  The network   Daemons talk to each other over TCP, encrypted. Everybody who
                has the fleet's key file can join, read the whole map and change
                it. Nobody else gets past the handshake. With a roster, a daemon
                must also be on that.
  The socket    Programs and people on the machine talk to the daemon over a
                unix socket. Everybody who can open it can read and change
                everything. It has mode 0600 unless socket.mode and socket.group
                say otherwise. The setting extraSockets adds read-only sockets
                for other groups, and redis.listen a port with a password.

THE KEY FILE

  $ hearsay network-key > fleet.key

makes one, readable by you alone. Copy it to every machine over a safe channel
(scp, your secret store). If it leaks, rotate the secret, and assume that the
map has leaked too.

Without a key file a daemon listens on loopback only, and refuses any other
address.

ROTATING THE SECRET

It takes three rounds, without interrupting any connection. Finish each round on
every daemon before you begin the next:

  $ hearsay network-key rotate fleet.key      change the file
  $ scp fleet.key other:/etc/hearsay/         copy it to every machine
  $ ssh other hearsay network-key reload      no restart is needed
  $ hearsay network-key status                do all have it?

EXCLUDING A MEMBER

  $ hearsay fleet remove edge-7               once, if the fleet has a roster

Without a roster:

  $ hearsay allow add --connected             once: allow all that are connected
  $ hearsay allow remove edge-7               on every daemon; disconnects it

Then rotate the secret, because the member knows it. What it wrote stays.

FILES

The data directory has mode 0700. It has the machine's private key and the whole
map, not encrypted. So do backups. Encrypt the disk if you need to.

WHAT HEARSAY DOES NOT DO

All members have the same rights: each can read and write every key, and as much
as it likes. Run separate fleets for people who do not trust each other.

SEE ALSO
  hearsay help config
  hearsay help fleet, network-key, allow
`
