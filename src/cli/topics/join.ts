export const join = `
HOW A MACHINE JOINS A FLEET

With a ticket:

  $ hearsay fleet init                        once, on the first machine
  $ hearsay fleet invite pump-7               prints the command for the new one

Or with the key file of the fleet, and the address of any machine in it:

  $ scp fleet.key new-machine:
  $ hearsay id --addresses                    the addresses of this machine

On the new machine:

  $ hearsayd --network-key fleet.key --listen 0.0.0.0:4001 \\
      --bootstrap 10.0.0.1:4001

It copies the map. Until that is done, "hearsay status" says that it is syncing.
From then on it finds the other machines by itself, also after a restart.

THE FIRST MACHINE

  $ hearsay network-key > fleet.key
  $ hearsayd --network-key fleet.key --listen 0.0.0.0:4001 --first

--first is for one machine of a new fleet: it has nobody to copy the map from.
Identical daemons behind one DNS name use --bootstrap-expect N instead.

TROUBLESHOOTING

  hearsay connect 10.0.0.1:4001    dials now, and says what is wrong
  hearsay members                  who is in the fleet, and who is missing
  hearsay allow list               if there is a list, add the new machine to it

SEE ALSO
  hearsay help fleet, security, connect, members, allow
`
