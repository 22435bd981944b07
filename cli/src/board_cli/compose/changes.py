"""Finds the saved source files by polling, because the mounts of some Docker hosts deliver no inotify events.

It does not compare the ctime, as `sources.versions` does, because Docker changes that when it labels a mount for SELinux.
"""

import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from board_cli.processes import sources


class Changes:
    def __init__(self, directories: Sequence[Path], files: Sequence[Path] = ()) -> None:
        self._directories = directories
        self._files = [str(path) for path in files]
        self._versions = self._scan()

    def take(self) -> list[Path]:
        """Return the files that were added, changed or deleted since the previous call, and that need a restart."""
        before = self._versions
        self._versions = self._scan()
        names = {name for name, _ in before.items() ^ self._versions.items()}
        return [Path(name) for name in sorted(names) if name in self._files or sources.needs_restart(Path(name))]

    def _scan(self) -> dict[str, tuple[int, int]]:
        """Return each file's modification time and size. The paths are strings, because pathlib is too slow for polling."""
        paths = list(self._files)
        for top in self._directories:
            for directory, subdirectories, names in os.walk(top):
                if "__pycache__" in subdirectories:
                    subdirectories.remove("__pycache__")
                paths += [f"{directory}/{name}" for name in names if name.endswith(sources.LOADED_SUFFIXES)]
        versions = {}
        for path in paths:
            with suppress(OSError):  # An editor has just renamed it.
                status = os.stat(path)
                versions[path] = (status.st_mtime_ns, status.st_size)
        return versions
