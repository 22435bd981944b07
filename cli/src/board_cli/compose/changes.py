"""Finds the saved source files by polling, because the mounts of some Docker hosts deliver no inotify events.

It does not compare the ctime, as `sources.versions` does, because Docker changes that when it labels a mount for SELinux.
"""

from collections.abc import Sequence
from pathlib import Path

from board_cli.running.processes import sources


class Changes:
    def __init__(self, directories: Sequence[Path], files: Sequence[Path] = ()) -> None:
        self._directories = directories
        self._files = files
        self._versions = self._scan()

    def take(self) -> list[Path]:
        """Return the files that were added, changed or deleted since the previous call, and that need a restart."""
        before = self._versions
        self._versions = self._scan()
        names = {name for name, _ in before.items() ^ self._versions.items()}
        return [Path(name) for name in sorted(names)]

    def _scan(self) -> dict[str, tuple[int, int]]:
        """Return each file's modification time and size."""
        statuses = sources.scan(self._directories, self._files)
        return {path: (status.st_mtime_ns, status.st_size) for path, status in statuses.items()}
