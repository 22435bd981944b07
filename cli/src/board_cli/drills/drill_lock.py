"""The lock that lets only one drill (failure experiment) run at a time, and the cleanup after a drill that has died.

The holder also owns the journal, which lists the processes that it has suspended or keeps down, and the report of its steps. A
free lock with a remaining journal means that a drill has died, and the supervisor (the process of `./board up`) then undoes its
changes (`restore_dead`). The supervisor also ends a suspended drill, which would keep the lock and leave the board broken.
`./board brokers` holds the same lock while it adds or removes a broker.
"""

import contextlib
import os
import signal
from dataclasses import dataclass, replace

from board_lessons import actions

from board_cli.deployment import lock
from board_cli.deployment.layout import Layout
from board_cli.deployment.purge_record import Record
from board_cli.drills import journal, report
from board_cli.drills.journal import Journal
from board_cli.drills.report import Report, Run
from board_cli.errors import CliError
from board_cli.waiting import wait_until

END_SECONDS = 4.0
POLL_SECONDS = 0.05
DIED = "the drill was killed; what it had changed was restored"


class Busy(CliError):
    """Another drill, or a change of the brokers, holds the lock."""

    def __init__(self, run: Run | None) -> None:
        self.run = run
        other = "another drill, or a change of the brokers,"
        what = f"the drill {run.name} (began {run.began}, started by {run.by or 'a shell'})" if run else other
        super().__init__(f"{what} is running, and one runs at a time: wait until it has ended")


@dataclass(frozen=True)
class DrillLock:
    """The drill lock, with the journal and the report that only its holder may write."""

    lock: lock.Lock
    journal: Journal
    report: Report


def take(layout: Layout, name: str, *, by: str = "", replicas: int = 3) -> DrillLock:
    """Take the drill lock and begin a run; the caller releases the lock at its end.

    Raises Busy if another drill is running, and CliError if a purge or an action of the console is running, or the files
    cannot be written.
    """
    held = take_bare(layout)
    status = actions.read(layout.paths.actions_file)
    if status is not None and status.running:
        held.release()
        raise CliError("an action of the console is running, and would change the result: end it on the page /console/actions")
    try:
        report.begin(layout.paths.drill_report, name, by=by, replicas=replicas)
    except OSError as error:
        held.release()
        raise CliError(f"{layout.paths.drill_directory} cannot be written: {error.strerror}") from error
    return _with_files(layout, held)


def take_bare(layout: Layout) -> lock.Lock:
    """Take the drill lock without beginning a run. Raises what `take` does."""
    if Record(layout.data).is_running():  # A purge erases deleted data from all files, Kafka's too.
        raise CliError("a backup or a purge is running, and needs the cluster to itself: wait until it has ended")
    # Checked first, because failing to take a held lock needs half a second.
    if lock.holder(layout.paths.drill_lock_file) is None:
        try:
            held = lock.take(layout.paths.drill_lock_file)
            journal.restore(layout.paths.drill_journal)  # Undoes what a dead drill has left.
        except lock.Held:
            pass  # another drill has taken it since the check above
        except OSError as error:
            raise CliError(f"{layout.paths.drill_directory} cannot be written: {error.strerror}") from error
        else:
            return held
    run = latest(layout)
    raise Busy(run if run is not None and run.state == "running" else None)


def inherited(layout: Layout, descriptor: int) -> DrillLock:
    """Return the drill lock that the supervisor has taken for this process (`board_cli.supervisor.control`)."""
    return _with_files(layout, lock.inherited(layout.paths.drill_lock_file, descriptor))


def latest(layout: Layout) -> Run | None:
    """Return the latest run. An unfinished run whose lock is free has died, and is returned as failed."""
    # Checked before reading, because the drill may finish in between.
    is_free = lock.holder(layout.paths.drill_lock_file) is None
    run = report.read(layout.paths.drill_report)
    return replace(run, state="failed", problem=DIED) if run is not None and run.state == "running" and is_free else run


def restore_dead(layout: Layout) -> bool:
    """Undo the changes of a dead drill, and return whether there were any. False may also mean that it must be retried."""
    if not layout.paths.drill_journal.exists() or lock.holder(layout.paths.drill_lock_file) is not None:
        return False
    try:
        held = lock.take(layout.paths.drill_lock_file)
    except (lock.Held, OSError):  # The next drill has the lock and restores the changes itself, or the disk is full.
        return False
    journal.restore(layout.paths.drill_journal)
    held.release()
    return True


def is_suspended(layout: Layout) -> bool:
    """Return whether a drill holds the drill lock, and a signal has stopped it."""
    pid = lock.holder(layout.paths.drill_lock_file)
    return pid is not None and journal.is_suspended(pid)


def end(layout: Layout) -> None:
    """End the drill that holds the lock now, if any. It is killed if it does not exit in time."""
    pid = lock.holder(layout.paths.drill_lock_file)
    for numbers in ((signal.SIGTERM, signal.SIGCONT), (signal.SIGKILL,)):  # SIGCONT lets a suspended drill handle SIGTERM.
        if not pid or lock.holder(layout.paths.drill_lock_file) != pid:
            return
        with contextlib.suppress(ProcessLookupError):
            for number in numbers:
                os.kill(pid, number)
        wait_until(lambda: lock.holder(layout.paths.drill_lock_file) != pid, END_SECONDS, POLL_SECONDS)


def _with_files(layout: Layout, held: lock.Lock) -> DrillLock:
    return DrillLock(held, Journal(layout.paths.drill_journal), Report(layout.paths.drill_report))
