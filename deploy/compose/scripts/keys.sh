#!/bin/sh
# Creates the keys that sign tokens. All services wait for this, so none starts on half a restore.
if [ -e /data/restore-unfinished ]; then
    echo "the restore has not finished; if it was interrupted, run it again"
    exit 1
fi
exec python3 manage.py keys
