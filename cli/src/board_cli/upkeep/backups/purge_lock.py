"""Keeps a backup and a purge from running at once: a backup's snapshot keeps old rows alive, which a purge could not erase.

The lock is a file of the data directory, which the containers of Compose and the pods of Helm share. A backup waits for it before
it takes any lock of a database, and the supervisor holds none for its nightly backup, so there can be no deadlock.
"""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from board_cli.deployment import lock
from board_cli.deployment.purge_record import Record
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.terminal import Terminal, working
from board_cli.waiting import attempts

WAIT_MINUTES = 30
POLL_SECONDS = 0.5
WAITING = "waiting for a purge or another backup to end"


@contextmanager
def held(data: Path) -> Iterator[None]:
    """Hold the purge's lock during the block. Raises CliError if it does not become free within WAIT_MINUTES."""
    taken = None
    try:
        taken = _wait_and_take(Record(data))
    except OSError as error:
        # A board whose disk is full needs a backup most of all, and the archive is consistent without the lock.
        Terminal(stderr=True).say(f"warning: continuing without the purge's lock, which cannot be written: {error}")
    try:
        yield
    finally:
        if taken is not None:
            taken.release()


def _wait_and_take(record: Record) -> lock.Lock:
    if record.is_running():
        Terminal(stderr=True).say(f"{WAITING}, for at most {WAIT_MINUTES} minutes")
    with working(WAITING):
        for _ in attempts(WAIT_MINUTES * 60, POLL_SECONDS):
            if not record.is_running():
                with suppress(lock.Held):  # Another process was faster.
                    return lock.take(record.lock_file)
    raise CliError(
        f"no backup was made: a purge or another backup has held {record.lock_file} for {WAIT_MINUTES} minutes; "
        f"try again when it has ended. {PROGRAM} status shows a running purge"
    )
