"""Locates a board's keys and uploads for backup and restore, in a data directory or in a container's volumes."""

from pathlib import Path

from board_cli.deployment.current import deployment
from board_cli.deployment.layout import Layout
from board_cli.upkeep.backups.archive import KEYS, UPLOADS


def path_of(layout: Layout, member: str) -> Path:
    """Return where a member of the backup archive, `keys/NAME` or `uploads/NAME`, is on disk."""
    directory, _, name = member.partition("/")
    if directory == KEYS:
        public, private = deployment().key_directories(layout)
        return (public if name == layout.paths.public_key_file.name else private) / name
    return layout.data / UPLOADS / name
