#!/bin/bash
# Runs in the guest, on the second serial port. Each line is a script in base64; the reply is its
# exit code, and its output in base64.
exec <>/dev/ttyS1 >&0
stty raw -echo
cd /root || exit 1
echo 0
while read -r script; do
  output=$(mktemp -p /run)
  bash -e -o pipefail -c "$(base64 -d <<<"$script")" </dev/null >"$output" 2>&1
  echo "$? $(base64 -w0 "$output")"
  rm "$output"
done
