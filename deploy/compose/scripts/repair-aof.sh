#!/bin/sh
# Cuts Valkey's append-only files at the first damage, and then runs the arguments, if any. Start it in Valkey's directory.
# A power cut can leave zeros in a file, or half a command in a file that is not the last. Valkey refuses to start on both.
# Compose and the chart have a copy each, and `./board up` does the same in board_cli/running/startup/valkey_repair.py.
set -e
is_cut=
for file in $(printf '%s\n' appendonlydir/*.incr.aof | sort -t . -k 3n); do
    if [ ! -s "$file" ]; then
        continue
    elif [ -n "$is_cut" ]; then
        : >"$file" # Its commands would follow a gap.
    else
        size=$(wc -c <"$file")
        echo y | valkey-check-aof --fix "$file"
        [ "$(wc -c <"$file")" = "$size" ] || is_cut=yes
    fi
done
# The official image's entry point changes from root to Valkey's user. Other images may have none.
# shellcheck disable=SC2046
[ $# = 0 ] || exec $(command -v docker-entrypoint.sh) "$@"
