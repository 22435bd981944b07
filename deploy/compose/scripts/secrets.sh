#!/bin/sh
# Writes the certificates and passwords, and renews the certificates daily. Between those runs, no Python takes memory.
set -e
rm -f /tmp/written
python3 -m board_cli.compose.security start
touch /tmp/written
while sleep 86400; do
    python3 -m board_cli.compose.security renew || true
done
