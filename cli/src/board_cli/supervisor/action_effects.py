"""What the console's actions do to the board's processes: run one more, or keep a worker stopped.

An effect begins in its constructor, which raises CliError or OSError if it cannot. None outlives the process that has made it.
"""

import contextlib
import os
import signal
import sys
from pathlib import Path
from typing import Protocol

from board_lessons.actions import LOAD_OPTIONS, Kind, State

from board_cli.deployment.layout import Layout
from board_cli.deployment.process_spec import ProcessSpec
from board_cli.running.processes import container_parent
from board_cli.running.processes.child import Child
from board_cli.running.processes.parent_client import HEARTBEAT, Parents
from board_cli.services import Service


class Effect(Protocol):
    def poll(self) -> State:
        """Keep the effect going, or continue to end it. This must be called every few seconds."""

    def end(self) -> None:
        """Begin to undo the effect, without waiting."""


def traffic(layout: Layout) -> ProcessSpec:
    command = (sys.executable, "-P", "-m", "board_cli", "load", *LOAD_OPTIONS, "--data", str(layout.data))
    return ProcessSpec(Kind.TRAFFIC, command, layout.data, dict(os.environ), stage=0, port=0)


def management_command(layout: Layout, service: Service, name: str) -> ProcessSpec:
    env = layout.service_env(service) | {"BOARD_METRICS": "off"}  # Several of these processes would need the same port.
    return ProcessSpec(name, layout.manage(name), service.directory, env, stage=0, port=0)


class ExtraProcess:
    """A child that is not restarted. Its output replaces that of the previous run."""

    def __init__(self, spec: ProcessSpec, log: Path) -> None:
        log.unlink(missing_ok=True)
        self._child = Child(spec, log)
        self._child.start()

    def poll(self) -> State:
        assert self._child.process is not None
        self._child.kill_if_shutdown_is_late()
        status = self._child.process.poll()
        if status is None:
            return State.RUNNING
        return State.FINISHED if status == 0 else State.FAILED

    def end(self) -> None:
        self._child.ask_to_end()


class StoppedChild:
    """A worker of the supervisor, stopped as by `./board stop`. So `./board restart` ends the effect too."""

    def __init__(self, child: Child) -> None:
        self._child = child
        child.restart.stays_stopped = True
        child.ask_to_end()

    def poll(self) -> State:
        return State.RUNNING if self._child.restart.stays_stopped else State.FINISHED

    def end(self) -> None:
        self._child.restart.stays_stopped = False
        signal.raise_signal(signal.SIGCHLD)  # This wakes the supervisor's main loop, which starts the child.


class StoppedContainer:
    """A worker under Compose, which its parent process keeps stopped during a lease. The creator holds the drill lock."""

    def __init__(self, service: Service) -> None:
        container = f"{service.name}-worker"
        # A parent checks the key only when a lease begins.
        with Parents() as parents, contextlib.ExitStack() as stack:
            self._connections = parents.begin_lease(stack, container, container_parent.HOLD)
            parents.ask(container, container_parent.TERMINATE)
            self._lease = stack.pop_all()

    def poll(self) -> State:
        try:
            for connection in self._connections:
                connection.sendall(HEARTBEAT)
        except OSError:  # The lease was ended, or the container was restarted.
            self.end()
            return State.FINISHED
        return State.RUNNING

    def end(self) -> None:
        self._lease.close()
