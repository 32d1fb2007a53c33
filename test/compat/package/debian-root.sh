#!/bin/sh
# The life of /tmp/hearsay.deb in a Debian root without Node. It runs as root inside that root, with a free port as $1.
set -eux
! command -v node || exit 1
as() { user=$1; shift; setpriv --reuid "$user" --regid "$user" --init-groups env HOME="$(getent passwd "$user" | cut -d: -f6)" "$@"; }
# As the unit file starts it.
service() {
  install -d -o hearsay -g hearsay /run/hearsay
  setpriv --reuid hearsay --regid hearsay --init-groups \
    env HEARSAY_DATA=/var/lib/hearsay HEARSAY_SOCKET=/run/hearsay/hearsay.sock HEARSAY_SOCKET_MODE=0660 \
    hearsayd --config /etc/hearsay/hearsay.yaml >/dev/null &
  daemon=$!
  as ann hearsay ready --timeout 60s
}
stop() { kill "$daemon"; wait "$daemon"; }

dpkg -i /tmp/hearsay.deb
test "$(stat -c %U:%a /var/lib/hearsay)" = hearsay:700
id ann || useradd --create-home ann
usermod -a -G hearsay ann

# An ordinary user writes to the machine's daemon, and reads from one of her own.
echo "listen: [/ip4/127.0.0.1/tcp/$1]" >>/etc/hearsay/hearsay.yaml
service
own=$(as ann mktemp -d)
as ann hearsayd --data "$own" --bootstrap "127.0.0.1:$1" >/dev/null &
as ann hearsay --socket "$own/hearsay.sock" ready --timeout 60s
as ann hearsay put greeting hello --wait 1
test "$(as ann hearsay --socket "$own/hearsay.sock" get greeting)" = hello
as ann hearsay --socket "$own/hearsay.sock" leave
stop

# An upgrade keeps the data and the settings.
next=$(mktemp -d)
dpkg-deb -R /tmp/hearsay.deb "$next/root"
sed -i 's/^Version: .*/&.1/' "$next/root/DEBIAN/control"
dpkg-deb -Znone -b "$next/root" "$next/hearsay.deb"
dpkg -i "$next/hearsay.deb"
grep -q '^listen' /etc/hearsay/hearsay.yaml
service
test "$(as ann hearsay get greeting)" = hello
stop

# Not even a purge removes the data.
dpkg -r hearsay
test ! -e /usr/lib/hearsay
grep -q '^listen' /etc/hearsay/hearsay.yaml
dpkg -P hearsay
dpkg -i /tmp/hearsay.deb
service
test "$(as ann hearsay get greeting)" = hello
stop
dpkg -P hearsay
rm -r "$next" "$own" /var/lib/hearsay
