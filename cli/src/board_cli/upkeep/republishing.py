"""Repairs the event log from the databases, by running each service's `manage.py republish` and then `manage.py rebuild`.

To republish is to send a database's whole state as events again, after a restore or a lost log. `rebuild` then recreates a
consumer's projection (read model) from the log.
"""

import json
import os
import select
import subprocess
import tempfile
from collections.abc import Callable, Generator, Iterator
from contextlib import closing, contextmanager
from contextvars import ContextVar
from typing import Any

from rich.progress import Progress

from board_cli.deployment.layout import Layout
from board_cli.deployment.lock import Lock
from board_cli.errors import CliError, cause_in
from board_cli.installation import PROGRAM
from board_cli.running.processes.parenthood import die_with_parent
from board_cli.sample import ledger
from board_cli.services import SERVICES, Service
from board_cli.terminal import Terminal

POLL_SECONDS = 0.1
READ_BYTES = 1 << 16
# The values of a republish's "fault" (how the database and the log disagreed) that mean that acknowledged writes are gone.
LOSSES = ("older database", "lost database")
# This ends a service's description of a fault that needs no command (`servicekit.outbox.position_table`).
REPAIRING = "worker is repairing it"
Check = Callable[[], None]  # This is called repeatedly while a command runs, and may raise an exception to end the command.
_lock_descriptors: ContextVar[tuple[int, ...]] = ContextVar("lock_descriptors", default=())  # See `sharing_lock`.


def publishers() -> list[Service]:
    """Return the publishing services. web is last, because consumers may skip its page view events for an unknown article."""
    return [service for service in reversed(SERVICES.values()) if service.database and service.topics]


def repair(layout: Layout, say: Callable[[str], None], *, accept_loss: bool = False, check: Check = lambda: None) -> None:
    """Republish the databases, and rebuild the projections, which may reflect events that are lost. Raises CliError."""
    for service in publishers():
        say(f"republishing {service.name}")
        done = republish_service(layout, service, *(["--accept-loss"] if accept_loss else []), check=check)
        say(f"{service.name}: {done['events']} events; corrected {done['raised']} rows, deleted {done['deleted']}")
        # The ledger is the load generator's record of its writes.
        if done["fault"] in LOSSES and ledger.set_aside(layout.paths.ledger_directory):
            say("the ledger of `load` has writes that the database has lost; `verify` no longer reads it")
    for service in SERVICES.values():
        if service.group:
            say(f"rebuilding {service.name}")
            done = follow(layout, service, ("rebuild", "--republished", "--json"), check)
            say(f"{service.name}: rebuilt from {done['records']} records")


def republish_service(
    layout: Layout, service: Service, *options: str, check: Check = lambda: None, progress: Progress | None = None
) -> dict[str, Any]:
    """Run `manage.py republish --json`, and return its result, or raise CliError. Without `progress` it shows its own bar."""
    return follow(layout, service, ("republish", "--json", *options), check, progress)


def fault(layout: Layout, service: Service, progress: Progress | None = None) -> str | None:
    """Return why the service's database and the log disagree, or why its events are not sent, or None if all is well."""
    try:
        refused = follow(layout, service, ("republish", "--check", "--json"), progress=progress).get("refused")
    except CliError as error:
        return str(error)
    return f"{service.name}: events wait: {'. '.join(refused)}" if refused else None


def with_program(text: str) -> str:
    """Replace `board` in a service's message by the command as this user types it."""
    return text.replace("`board ", f"`{PROGRAM} ")


@contextmanager
def sharing_lock(held: Lock) -> Iterator[None]:
    """During the block, each command that `follow` starts inherits this lock, and so cannot outlive it.

    If this process is killed, Linux kills the command too. Elsewhere the command runs until its next output, and keeps the lock.
    """
    token = _lock_descriptors.set((*_lock_descriptors.get(), held.descriptor))
    try:
        yield
    finally:
        _lock_descriptors.reset(token)


def follow(
    layout: Layout, service: Service, arguments: tuple[str, ...], check: Check = lambda: None, progress: Progress | None = None
) -> dict[str, Any]:
    """Run a service's manage.py command that prints its progress and then its result as JSON lines, and return the result.

    The command has its own timeouts. Raises CliError if it fails.
    """
    if progress is None:
        with Terminal().progress() as own:
            return follow(layout, service, arguments, check, own)
    task, last = progress.add_task(f"{arguments[0]} {service.name}", total=None), {}
    try:
        with closing(_in_process(layout, service, arguments, check)) as lines:
            for last in lines:
                progress.update(task, completed=last.get("done"), total=last.get("total"))
    finally:
        progress.remove_task(task)
    return last


def _in_process(
    layout: Layout, service: Service, arguments: tuple[str, ...], check: Check
) -> Generator[dict[str, Any], None, None]:
    with tempfile.TemporaryFile() as errors:
        with subprocess.Popen(
            layout.manage(*arguments),
            cwd=service.directory,
            env=layout.service_env(service),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=errors,
            start_new_session=True,
            pass_fds=_lock_descriptors.get(),
            preexec_fn=die_with_parent(),  # noqa: PLW1509 - it takes no lock
        ) as process:
            try:
                yield from map(json.loads, _lines(process, check))
                process.wait()
            except BaseException:
                process.kill()
                process.wait()  # After Ctrl-C, Popen would not wait, and the caller would release its lock too early.
                raise
        if process.returncode != 0:
            errors.seek(0)
            output = errors.read().decode(errors="replace").strip()
            why = cause_in(output) if output else f"it ended with {process.returncode}"
            raise CliError(f"{service.name}: {with_program(why)}")


def _lines(process: "subprocess.Popen[bytes]", check: Check) -> Iterator[bytes]:
    assert process.stdout is not None
    rest = b""
    while True:
        check()
        if select.select([process.stdout], [], [], POLL_SECONDS)[0]:
            data = os.read(process.stdout.fileno(), READ_BYTES)
            if not data:
                return
            *lines, rest = (rest + data).split(b"\n")
            yield from lines
