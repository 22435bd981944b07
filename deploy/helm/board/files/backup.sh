# Writes a backup and, only if that succeeds, deletes all but the newest $1 of this script's backups.
board backup "/backups/scheduled-$(date --utc +%Y%m%d-%H%M%S).zip"
printf '%s\n' /backups/scheduled-*.zip | head --lines "-$1" | xargs --no-run-if-empty rm --verbose
