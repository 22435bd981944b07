"""`./board reset`: delete the data of a learner's stopped board, so that the next start begins an empty one.

It deletes only the entries that a board creates in its data directory, and nothing at all if it finds any other.
"""

import argparse
import os
import re
import shutil
import sqlite3
from dataclasses import replace
from pathlib import Path

from board_cli.deployment import address, apache_kafka, broker_count, clubs, first_location, membership, uploads_record
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.startup.preconditions import CLUSTER_FILE, DISK_HAS
from board_cli.services import SERVICES
from board_cli.supervisor.supervisor import take_lock
from board_cli.terminal import Terminal, confirms

BROKER_DIRECTORY = re.compile(r"broker(-\d+)?")
# These stay: the lock, and what other commands keep beside the board's data. A new board accepts them.
KEPT = ("run", "simulation", "pictures", "lessons", DISK_HAS)


def run(arguments: argparse.Namespace) -> int:
    layout = Layout(arguments.data)
    try:
        if not (layout.data / CLUSTER_FILE).is_file() and not (layout.data / first_location.FILE).is_file():
            raise CliError(f"there is no board in {layout.data}; nothing was deleted")
        if reason := _sign_of_other_users(layout) or _data_elsewhere(layout):
            raise CliError(
                f"reset is refused, because {reason}; nothing was deleted. For an empty board, choose a new --data DIR"
            )
        directory_lock = take_lock(layout)  # It fails if the board runs, and keeps one from starting meanwhile.
        try:
            entries = _entries_to_delete(layout)
            if not arguments.yes and not confirms(f"Delete all accounts, posts and events in {layout.data}?"):
                raise CliError("nothing was deleted; answer y, or add --yes")
            for path in entries:
                _delete(path)
        finally:
            directory_lock.release()
    except OSError as error:
        raise CliError(f"the reset has failed: {error}; fix that, and run it again") from error
    Terminal().say(f"the data is deleted; {PROGRAM} up starts an empty board")
    return 0


def _sign_of_other_users(layout: Layout) -> str | None:
    """Return why other people may depend on this board, or None."""
    if (layout.data / address.FILE).exists():
        return "this board has a public address"
    of_this_shell = clubs.objection(replace(layout, public_url=os.environ.get(address.VARIABLE, "")))
    if reason := of_this_shell or clubs.remembered_objection(layout):
        return reason
    try:
        if clubs.is_stored_as_club(layout):
            return clubs.STORED_AS_CLUB
    except sqlite3.Error as error:
        return f"web's database, which says whether this is a club's board, cannot be read ({error})"
    if (layout.data / "backups").exists():
        return "this board has nightly backups, as a club's has"
    return None


def _data_elsewhere(layout: Layout) -> str | None:
    """Return why deleting the directory's content would not empty this board, or None."""
    if bucket := uploads_record.read(layout.data).bucket:
        return f"this board's uploads are in {bucket}"
    has_own_brokers = any(BROKER_DIRECTORY.fullmatch(path.name) for path in layout.data.iterdir())
    if (layout.data / CLUSTER_FILE).exists() and not has_own_brokers and not layout.paths.cluster_id_file.exists():
        return "this board's events are in an external Kafka cluster"
    return None


def _entries_to_delete(layout: Layout) -> list[Path]:
    """Raises CliError if the directory holds anything else, because no new board would start beside that."""
    entries = sorted(path for path in layout.data.iterdir() if path.name not in KEPT)
    if foreign := [path.name for path in entries if not _is_board_data(layout, path)]:
        raise CliError(
            f"{layout.data} holds {', '.join(foreign)}, which this board does not use; move that away. Nothing was deleted"
        )
    # What marks the directory as a board's goes last, so that an interrupted reset can be repeated.
    marks = (layout.data / CLUSTER_FILE, layout.paths.cluster_id_file, layout.paths.public_key_file.parent)
    return [path for path in entries if path not in marks] + [path for path in marks if path in entries]


def _is_board_data(layout: Layout, path: Path) -> bool:
    if path.is_symlink():
        return False
    paths = layout.paths
    if path.is_dir():
        directories = (paths.public_key_file.parent, layout.secrets.root, paths.log_directory, paths.drill_directory)
        names = ("valkey", "uploads", "notes", "purge", "import", paths.ledger_directory.name, *SERVICES)
        return path in directories or path.name in names or BROKER_DIRECTORY.fullmatch(path.name) is not None
    files = (paths.cluster_id_file, paths.restore_marker, paths.republish_marker, paths.unfinished_republish_marker)
    file_names = (CLUSTER_FILE, membership.FILE, apache_kafka.FILE, broker_count.SINGLE_FILE, "import.lock")
    return path in files or path.name in file_names


def _delete(path: Path) -> None:
    if path.is_dir():
        shutil.rmtree(path)  # It removes symbolic links without following them.
    else:
        path.unlink()
