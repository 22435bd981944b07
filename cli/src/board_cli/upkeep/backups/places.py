"""Locates a board's keys and uploads for backup and restore, in a data directory or in a container's volumes."""

import os
from pathlib import Path

from board_cli.deployment import containers
from board_cli.deployment.layout import Layout
from board_cli.upkeep.backups.archive import KEYS, UPLOADS


def layout_of(data: Path) -> Layout:
    """Return a `Layout` (a board's paths and settings) that is enough to reach the databases, whether the board runs or not."""
    return containers.ComposeLayout(data) if containers.is_inside() else Layout(data)


def key_directories(layout: Layout) -> tuple[Path, Path]:
    """Return the directories of the public token key and of all other keys. They differ only in containers."""
    if containers.is_inside():
        return Path(os.environ["TOKEN_PUBLIC_KEY_FILE"]).parent, Path(os.environ["TOKEN_PRIVATE_KEY_FILE"]).parent
    return layout.public_key_file.parent, layout.public_key_file.parent


def path_of(layout: Layout, member: str) -> Path:
    """Return where a member of the backup archive, `keys/NAME` or `uploads/NAME`, is on disk."""
    directory, _, name = member.partition("/")
    if directory == KEYS:
        public, private = key_directories(layout)
        return (public if name == layout.public_key_file.name else private) / name
    return layout.data / UPLOADS / name
