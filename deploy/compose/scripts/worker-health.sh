#!/bin/bash
# The health check of a worker: worker-health.sh PORT. It succeeds if the worker is ready, and kills one that is frozen.
# Docker only reports an unhealthy container, but it restarts one whose process has ended.
# probe.sh ends a check that gets no response. Such checks are counted, and not the time, so a laptop may sleep.
failure_threshold=8
unanswered=/dev/shm/unanswered
readyz=$(dirname "$0")/readyz.sh

kill_worker() {
    for process in /proc/[0-9]*; do
        mapfile -d '' words <"$process/cmdline" || continue
        [[ ${words[1]} == manage.py && ${words[2]} =~ ^(worker|jobs)$ ]] || continue
        pid=${process#/proc/}
        echo "the worker has not answered $failure_threshold health checks and is restarted; its stacks:" >"$process/fd/2"
        kill -USR2 "$pid"
        kill -CONT "$pid"
        sleep 1
        kill -KILL "$pid"
    done
}

# In debug mode, a debugger may have stopped all threads at a breakpoint.
if [[ ! ${BOARD_DEBUG,,} =~ ^(on|1|true|yes)$ ]]; then
    echo >>"$unanswered"
    if [ "$(wc -l <"$unanswered")" -gt "$failure_threshold" ]; then
        rm "$unanswered"
        kill_worker
        exit 1
    fi
    # It also returns if the port is closed, as it is while the worker starts.
    "$readyz" "$1" /livez
    rm "$unanswered"
fi
exec "$readyz" "$1"
