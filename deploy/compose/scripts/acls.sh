#!/bin/sh
# Gives added services their logins, and all services their ACLs. Then adds partitions, if that is asked for.
set -e
if [ -d /clients ]; then
    python3 -m board_cli.compose.logins
fi
# The file is empty unless the board is secured.
if [ -s "$BOARD_KAFKA_CONFIG" ]; then
    python3 -m board_cli.compose.security acls
fi
if [ -n "$BOARD_PARTITIONS$BOARD_RECOVER_PARTITIONS" ]; then
    python3 -m board_cli.compose.partitions
fi
