"""`./board purge`: erase the remaining copies of deleted or overwritten texts from every file of the running board, Kafka's too.

This module checks, locks and records each attempt in a `Record`; `Purge` does the erasing. `--job` is the periodic run, which
purges only when there is something to erase, and only the partitions that hold it. `--watch` starts that run whenever it is due,
for Docker Compose, which lacks the supervisor process that otherwise does so. For the same reason it makes the nightly backups.
"""

import argparse
import signal
import time
from contextlib import closing
from pathlib import Path
from typing import NoReturn

from confluent_kafka import KafkaException

from board_cli.deployment import lock
from board_cli.deployment.current import deployment
from board_cli.deployment.layout import Layout
from board_cli.deployment.purge_record import RETRY_SECONDS, Record, interval_seconds
from board_cli.deployment.state import require_running
from board_cli.drills import drill_lock
from board_cli.errors import CliError
from board_cli.running.clients.notes import show_purge_on_health_page
from board_cli.services import TOPICS
from board_cli.supervisor.nightly_backups import NightlyBackups
from board_cli.terminal import Terminal, working
from board_cli.upkeep import temporary_workers
from board_cli.upkeep.purging import cluster, reading
from board_cli.upkeep.purging.steps import Purge, is_needed_by_a_service
from board_cli.upkeep.republishing import sharing_lock

WATCH_SECONDS = 5.0


def run(arguments: argparse.Namespace) -> int:
    # SIGTERM raises KeyboardInterrupt, so that the purge's cleanup restores the topic settings that it has changed.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    terminal = Terminal()
    try:
        if arguments.watch:
            with closing(NightlyBackups(deployment().layout(arguments.data))) as backups:
                _watch(arguments.data, backups, terminal)
        _once(arguments.data, terminal, is_job=arguments.job)
    except OSError as error:
        raise CliError(f"the purge cannot keep its record: {error}") from error
    return 0


def _watch(data: Path, backups: NightlyBackups, terminal: Terminal) -> NoReturn:
    record, seconds = Record(data), interval_seconds()
    record.store_schedule(seconds)
    show_purge_on_health_page(data)
    status_line, _ = record.finding()
    terminal.say(status_line)
    while True:
        time.sleep(WATCH_SECONDS)
        backups.tick()
        try:
            if record.is_due() and not backups.is_running:
                _once(data, terminal, is_job=True)
        except CliError as error:
            terminal.say(f"the purge has failed: {error}")
            time.sleep(min(RETRY_SECONDS, seconds))


def _once(data: Path, terminal: Terminal, *, is_job: bool) -> None:
    """Run one purge under its lock, and record a failure. Refuse while a drill (a failure experiment) or broker change runs."""
    layout, state = require_running(data)
    if state.phase != "ready":
        raise CliError(f"the board is {state.phase}; purge when it is ready")
    drill = drill_lock.latest(layout)
    if drill is not None and drill.state == "running":
        raise CliError(f"the drill {drill.name} is running; purge when it has ended")
    if lock.holder(layout.paths.drill_lock_file) is not None:  # `./board brokers` holds the lock of the drills too.
        raise CliError("a broker is being added or removed; purge when that has ended")
    record = Record(data)
    try:
        purge_lock = lock.take(record.lock_file)
    except lock.Held:
        raise CliError("another purge is running, or a backup; wait until it has ended") from None
    try:
        record.begin_attempt()
        with working("purging"), sharing_lock(purge_lock):
            _attempt(layout, record, terminal, is_job=is_job)
    except (CliError, KafkaException, OSError) as error:
        problem = _explain(error)
        record.fail(problem)
        raise CliError(problem) from error
    finally:
        show_purge_on_health_page(data)
        purge_lock.release()


def _attempt(layout: Layout, record: Record, terminal: Terminal, *, is_job: bool) -> None:
    history = record.history()
    is_selective = is_job and not history.is_needed
    if is_selective and not _has_something_to_erase(layout):
        record.succeed(has_left_some=False)
        terminal.say("nothing was deleted or edited since the last purge")
        return
    record.begin_erasing()
    purge = Purge(layout, terminal, is_selective=is_selective)
    with temporary_workers.running(layout):
        purge.run()
    record.succeed(has_left_some=purge.has_left_some)  # True after deletions during this purge.
    seconds = time.time() - history.tried_at
    terminal.say(f"purged in {seconds:.0f} s: what was deleted or edited away before is erased, except in earlier backups")
    for line in purge.remains:  # The places that a purge cannot erase.
        terminal.say(f"not reached: {line}")


def _has_something_to_erase(layout: Layout) -> bool:
    servers = layout.bootstrap_servers
    return reading.has_deletions(servers, cluster.ranges(servers, TOPICS)) or is_needed_by_a_service(layout)


def _explain(error: Exception) -> str:
    if isinstance(error, KafkaException):
        return f"a broker has refused or not answered: {error.args[0].str()}"
    return str(error)
