#!/bin/sh
# At the first start after a restore, sends the databases' content to Kafka.
set -e
if [ -e /data/republish-pending ]; then
    python3 -m board_cli republish
    rm -f /data/republish-pending
fi
