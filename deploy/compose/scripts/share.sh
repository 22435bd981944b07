#!/bin/sh
# Copies these scripts into each volume below /volumes, for containers whose image may not be ours.
# A bind mount would depend on the checkout's file modes and line ends, and on the engine being on the same machine.
set -e
for volume in /volumes/*; do
    mkdir -p "$volume/scripts"
    for script in /opt/board/scripts/*; do
        # Renaming is atomic, so a health check never reads half a script.
        cp "$script" "$volume/scripts/.new"
        sync "$volume/scripts/.new"
        mv "$volume/scripts/.new" "$volume/scripts/${script##*/}"
    done
    # After a power cut, Docker restarts the brokers and stores, but does not run this script again.
    sync "$volume/scripts" "$volume"
done
