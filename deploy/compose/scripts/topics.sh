#!/bin/sh
# Creates the topics. It first repeats the idempotent work of `acls`, which that container skips if its image has no services.
set -e
/opt/board/scripts/acls.sh
python3 -m board_cli.compose.topics
