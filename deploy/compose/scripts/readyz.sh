#!/bin/bash
# Succeeds if GET /readyz returns 200: readyz.sh PORT [OTHER_PATH]. Starting Python would cost several times as much as this shell.
set -e
exec 3<>"/dev/tcp/127.0.0.1/$1"
printf 'GET %s HTTP/1.0\r\nHost: localhost\r\n\r\n' "${2:-/readyz}" >&3
grep -q '^HTTP/1.. 200' <&3
