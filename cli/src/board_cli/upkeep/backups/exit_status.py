"""The exit statuses of `board backup` besides 0 and 1. The supervisor reads them without importing that command."""

INCOMPLETE = 3  # The archive was written and can be restored, but the storage has lost files.
NO_ROOM = 4  # Only with `--nightly`: no archive was written, because the disk is too full.
