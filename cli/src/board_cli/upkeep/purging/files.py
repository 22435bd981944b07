"""File operations of the purge of deleted content: it finds old segments, empties logs, and removes leftover files."""

import shutil
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path

from tinykraft_wire.macos import fsync_path

from board_cli.deployment import lock
from board_cli.deployment.layout import Layout
from board_cli.drills import drill_lock
from board_cli.running.processes.log_rotation import ROTATED_SUFFIX
from board_cli.upkeep.purging.cluster import Offsets
from board_cli.upkeep.purging.waiting import Left

# Prefixes of the log files that are not emptied, because these processes never log the content of a record or a key.
KEPT_LOGS = ("broker", "valkey", "purge")


def old_segments(directories: Sequence[Path], ends: Offsets) -> Left:
    """Return how many segment files still have records before `ends`, and the error message in case they are not deleted."""
    found: list[Path] = []
    for directory in directories:
        for (topic, number), end in ends.items():
            found += directory.glob(f"{topic}-{number}.*/*.log*")  # A partition directory that is renamed for deletion.
            segments = (directory / f"{topic}-{number}").glob("[0-9]*.log*")
            found += [path for path in segments if int(path.name.partition(".")[0]) < end]  # A name is the base offset.
    return len(found), f"a broker has not deleted {min(found, default='')}; see its log"


def empty_logs(layout: Layout) -> None:
    """Truncate the services' logs and delete their rotated files: ordinary lines have only ids, but an error can quote anything.

    The processes have them open for appending, so they continue at the new end. Raises OSError if a log cannot be truncated.
    """
    for path in layout.paths.log_directory.glob("*.log"):
        if not path.name.startswith(KEPT_LOGS):
            path.write_bytes(b"")
            with path.open("a") as log:
                log.write(f"emptied by the purge at {datetime.now(UTC).isoformat(timespec='seconds')}\n")
            fsync_path(path)
    # This comes last, because a concurrent rotation may have copied a log just before it was truncated.
    for path in layout.paths.log_directory.glob(f"*.log{ROTATED_SUFFIX}"):
        if not path.name.startswith(KEPT_LOGS):
            path.unlink(missing_ok=True)
    if layout.paths.log_directory.exists():
        fsync_path(layout.paths.log_directory)


def remove_drill_report(layout: Layout) -> None:
    """Remove the report of the last drill (failure experiment), which names the account that started it. Raises OSError."""
    run = drill_lock.latest(layout)
    if run is None or run.state != "running":
        layout.paths.drill_report.unlink(missing_ok=True)


def remove_unpacked_import(layout: Layout) -> None:
    """Remove the texts that a killed import has left. A running import removes its own. Raises OSError."""
    if not layout.paths.import_directory.exists():
        return
    try:
        held = lock.take(layout.paths.import_lock)
    except lock.Held:
        return
    try:
        shutil.rmtree(layout.paths.import_directory)
    finally:
        held.release()
