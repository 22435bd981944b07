"""Writes files so that readers never see partial content, and the content survives a power cut."""

import os
from functools import partial
from pathlib import Path

from tinykraft_wire.macos import fsync_path, full_fsync


def write_atomically(path: Path, text: str, *, mode: int = 0o666) -> None:
    """Replace the file by way of a sibling with the suffix `.tmp`. The umask applies to `mode`. Raises OSError."""
    temporary = path.with_suffix(".tmp")
    temporary.unlink(missing_ok=True)  # A leftover of a crash would keep its own mode.
    with open(temporary, "x", encoding="utf-8", opener=partial(os.open, mode=mode)) as file:
        file.write(text)
        file.flush()
        full_fsync(file.fileno())
    temporary.replace(path)
    fsync_path(path.parent)
