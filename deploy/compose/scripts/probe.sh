#!/bin/sh
# The health check of every container: probe.sh COMMAND...
# Each check costs the engine a new process. A long interval would slow the start down, and `start_interval` needs Docker 25.
# So a check that follows a success stays for an hour, and runs the command every two minutes until it fails.
# /dev/shm is empty whenever a container starts.
if [ -e /dev/shm/healthy ]; then
    rm /dev/shm/healthy
    for _ in $(seq 30); do
        sleep 120
        timeout 5 "$@" || exit 1
    done
fi
timeout 5 "$@" && : >/dev/shm/healthy
