#!/bin/sh
# Starts a broker, in our image or in one of Apache Kafka. Arguments, if any, are a command of tinykraft.
set -e

# On a secured board this file makes every listener SASL_SSL. Otherwise it is empty.
. /secrets/brokers/environment

if ! command -v tinykraft >/dev/null; then
    for script in /etc/*/docker/run; do
        if [ -x "$script" ]; then
            exec "$script"
        fi
    done
fi

if [ $# != 0 ]; then
    exec tinykraft "$@"
fi

# Our followers use long polls while the board is idle (ADR 0127).
export KAFKA_REPLICA_FETCH_WAIT_MAX_MS="${KAFKA_REPLICA_FETCH_WAIT_MAX_MS:-8000}"
export KAFKA_METADATA_MAX_IDLE_INTERVAL_MS="${KAFKA_METADATA_MAX_IDLE_INTERVAL_MS:-10000}"

# The parent process lets drills kill and pause the broker. Where drills are off, it replaces itself with the broker.
parent=/opt/board/container_parent.py
if [ -e $parent ]; then
    exec python3 -IS $parent ${PARENT_OPTIONS:-} tinykraft start --short-waits
fi
exec tinykraft start --short-waits
