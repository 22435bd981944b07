"""The worker process of a service, and its graceful shutdown.

A worker runs components, each in its own thread, until SIGTERM or SIGINT. One that takes longer than STOP_TIMEOUT_SECONDS to stop
is abandoned, which is safe because its work can be repeated. One that fails ends the worker, and its supervisor restarts it.
"""

import logging
import signal
import threading
import time
from argparse import ArgumentTypeError
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from types import FrameType
from typing import Protocol, runtime_checkable

from django.core.exceptions import ImproperlyConfigured
from django.db import connections

from servicekit.config.kafka_config import client_file
from servicekit.config.project import service_name
from servicekit.runtime.environment import PORT_MAX
from servicekit.runtime.health import HealthServer, Problems, check_database
from servicekit.worker import hooks

log = logging.getLogger(__name__)
STOP_TIMEOUT_SECONDS = 6.0
_SIGNAL_CHECK_SECONDS = 1.0


class Component(Protocol):
    """A part of a worker that runs in its own thread, such as the outbox relay or a consumer."""

    name: str

    def run(self, stop: threading.Event) -> None:
        """Work until `stop` is set."""

    def problem(self) -> str | None:
        """Return why the component cannot work right now, or None."""


@runtime_checkable
class Warns(Protocol):
    """An optional interface of a component that can keep working although something needs an operator's attention."""

    def warning(self) -> str | None:
        """Return what needs an operator's attention, or None."""


@runtime_checkable
class Subscribes(Protocol):
    """An optional interface of a component that consumes from Kafka."""

    def subscription(self) -> tuple[str, Sequence[str]]:
        """Return its consumer group and its topics."""


class CannotListen(Exception):
    """The address is in use, or does not belong to this machine."""


def port_number(text: str) -> int:
    """Parse a port number for argparse. 0 means any free port."""
    if not (text.isascii() and text.isdigit()) or int(text[:6]) > PORT_MAX:
        raise ArgumentTypeError(f"a port from 0 to {PORT_MAX} is needed, found {text!r}")
    return int(text)


@contextmanager
def bound(host: str, port: int) -> Iterator[None]:
    """Turn a failure to listen on this address into CannotListen."""
    try:
        yield
    except (OSError, ValueError) as error:
        raise CannotListen(f"cannot listen on {host}:{port}: {error}") from error


class Worker:
    def __init__(self, components: Sequence[Component]) -> None:
        self._components = components
        self._stop = threading.Event()
        self._failed = False
        self._threads = [
            threading.Thread(target=self._run, args=(component,), name=component.name, daemon=True) for component in components
        ]

    def run(self, host: str, port: int | None) -> int:
        """Run until SIGTERM, SIGINT, or the failure of a component; returns the exit status. Without a port, no health server."""
        for number in (signal.SIGTERM, signal.SIGINT, getattr(signal, "SIGBREAK", signal.SIGINT)):  # Ctrl-Break, on Windows
            signal.signal(number, self._on_signal)
        with self.running(host, port):
            self.wait()
        return 1 if self._failed else 0

    @contextmanager
    def running(self, host: str, port: int | None) -> Iterator[None]:
        """Run the components during the block, and stop them at its end. Raises CannotListen if the port is not available."""
        health = None
        if port is not None:
            with bound(host, port):
                health = HealthServer(host, port, self.problems, self.warnings)
            health.start()
        for thread in self._threads:
            thread.start()
        log.info("the worker of %s runs %s", service_name(), ", ".join(c.name for c in self._components))
        try:
            yield
        finally:
            self._stop.set()
            deadline = time.monotonic() + STOP_TIMEOUT_SECONDS
            for thread in self._threads:
                thread.join(max(0.0, deadline - time.monotonic()))
                if thread.is_alive():
                    log.warning("%s did not stop within %s s and was abandoned", thread.name, STOP_TIMEOUT_SECONDS)
            if health is not None:
                health.stop()

    def wait(self) -> None:
        """Block until the worker is told to stop, or one of its components has ended."""
        # Python runs signal handlers in the main thread, but a signal does not always interrupt that thread's wait: the operating
        # system may deliver it to another thread, and Windows never interrupts it. The handler then runs after this timeout.
        while not self._stop.is_set():
            self._stop.wait(_SIGNAL_CHECK_SECONDS)

    def subscriptions(self) -> list[tuple[str, Sequence[str]]]:
        return [component.subscription() for component in self._components if isinstance(component, Subscribes)]

    def has_abandoned(self) -> bool:
        """Return whether a component is still running after `run` has returned."""
        return any(thread.is_alive() for thread in self._threads)

    def _on_signal(self, number: int, frame: FrameType | None) -> None:
        if self._stop.is_set():  # A second signal may arrive while Python exits, when it can start no thread.
            return
        # The interrupted code may hold the event's lock, so setting the event in this thread could deadlock.
        threading.Thread(target=self._stop.set, name="stop", daemon=True).start()

    def _run(self, component: Component) -> None:
        try:
            component.run(self._stop)
        except BaseException:  # This includes SystemExit, which would silently end only this thread.
            log.exception("%s failed; the worker ends", component.name)
            self._failed = True
        finally:
            connections.close_all()  # Django's connections belong to this thread.
            self._stop.set()

    def problems(self) -> Problems:
        """Return the reasons why the worker is not ready, by component."""
        found = {component.name: component.problem() for component in self._components}
        return {name: text for name, text in found.items() if text is not None} | check_database()

    def warnings(self) -> Problems:
        """Return the warnings, which leave the worker ready, by component."""
        return {
            component.name: text
            for component in self._components
            if isinstance(component, Warns) and (text := component.warning()) is not None
        }


def make_worker(groups: Collection[str] = ()) -> Worker:
    """Create the worker, with the consumers of `groups` or else of all.

    Raises ImproperlyConfigured if it would have no component, if a group is unknown, or if a setting is invalid.
    """
    components: list[Component] = []
    for factory in hooks.functions("worker_components"):
        if (made := factory()) is not None:
            components += made if isinstance(made, Sequence) else [made]
    if groups:
        components = _without_other_groups(components, groups)
    if not components:
        raise ImproperlyConfigured("a worker has nothing to do: add servicekit.outbox to INSTALLED_APPS")
    access = access_to([component.subscription() for component in components if isinstance(component, Subscribes)])
    return Worker([*components, access] if access is not None else components)


def _without_other_groups(components: Sequence[Component], groups: Collection[str]) -> list[Component]:
    known = [component.subscription()[0] for component in components if isinstance(component, Subscribes)]
    if unknown := [group for group in groups if group not in known]:
        raise ImproperlyConfigured(f"no handler is in the group {unknown[0]}; the groups are: {', '.join(known) or 'none'}")
    return [part for part in components if not isinstance(part, Subscribes) or part.subscription()[0] in groups]


def access_to(subscriptions: Sequence[tuple[str, Sequence[str]]], written: Sequence[str] = ()) -> Component | None:
    """Return the component that checks the Kafka login and the ACLs for these topics, or None without BOARD_KAFKA_CONFIG."""
    if (file := client_file()) is None:
        return None
    from servicekit.worker.kafka_access import KafkaAccess, to_consume, to_produce  # noqa: PLC0415 - it imports Kafka's protocol

    reads = [right for group, topics in subscriptions for right in to_consume(group, topics)]
    return KafkaAccess(file, [*reads, *(right for topic in written for right in to_produce(topic))])
