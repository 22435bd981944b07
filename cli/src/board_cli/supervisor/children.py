"""The supervisor's child processes: which there are, how they start and stop, and the state file that lists them.

Whoever changes a child's state calls `save_state`, because other commands follow the board through that file.
When a child starts is decided in `starting` and `restarting`.
"""

import signal
import time
from collections.abc import Iterator
from dataclasses import replace

from board_cli.deployment.layout import Layout
from board_cli.deployment.membership import Membership
from board_cli.deployment.process_spec import STOP_TIMEOUT_SECONDS, ProcessSpec
from board_cli.deployment.state import State
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.processes.child import Child
from board_cli.running.processes.forks import Forks
from board_cli.running.startup import valkey_choice
from board_cli.running.startup.steps import Say

POLL_SECONDS = 0.05


class Children:
    """The processes of one board, in the order of its layout."""

    def __init__(self, layout: Layout, say: Say, state: State, forks: Forks) -> None:
        self._layout = layout
        self._say = say
        self._state = state
        self._forks = forks
        self.all: list[Child] = []  # This list is changed in place, because it is also `Supervisor.children`.
        self.membership = Membership.initial(layout.brokers)  # The stored list of brokers, as it was last read.
        self.is_state_written = True

    def __iter__(self) -> Iterator[Child]:
        return iter(self.all)

    def create(self) -> None:
        """Create a child for each process of the layout, without starting it."""
        self.all[:] = [self._child(spec) for spec in self._layout.processes()]

    def _child(self, spec: ProcessSpec) -> Child:
        return Child(spec, self._layout.paths.log_file(spec.name), self._forks.fork)

    def start(self, child: Child) -> None:
        child.state.known_brokers = list(self.membership.brokers)
        child.state.known_controllers = list(self.membership.controllers)
        if child.spec.name == "valkey":
            self._choose_valkey(child)
        child.start()

    def _choose_valkey(self, child: Child) -> None:
        """Choose the program at every start, because the machine's may have been removed or downgraded. Raises CliError."""
        server = valkey_choice.choose(self._layout.data)
        child.spec = replace(child.spec, command=(server.path, *child.spec.command[1:]))
        self._state.valkey = server.description

    def follow_membership(self) -> None:
        """Stop the brokers that `./board brokers` has removed, and schedule the start of those that it has added."""
        try:
            if (membership := self._layout.membership) == self.membership:
                return
            specs = self._layout.processes()
        except CliError:
            return  # The membership file is damaged, so keep the current processes. Other commands report the damage.
        self.membership = membership
        old_children = {child.spec.name: child for child in self.all}
        self.all[:] = [old_children.pop(spec.name) if spec.name in old_children else self._child(spec) for spec in specs]
        for child in self.all:
            if child.state.status == "waiting":  # It has never been started.
                self._say(f"starting {child.spec.name}")
                child.restart.at_once()
        for child in old_children.values():  # Only the removed children are left here.
            self._say(f"stopping {child.spec.name}")
            child.signal(signal.SIGTERM)
            self._wait_ended(child, time.monotonic() + STOP_TIMEOUT_SECONDS)
        self.save_state()

    def note_ready(self) -> list[Child]:
        """Mark the children that have become ready since the last call, and return them."""
        became_ready = [child for child in self.all if child.state.status == "starting" and child.is_ready()]
        for child in became_ready:
            child.mark_ready()
        if became_ready:
            self.save_state()
        return became_ready

    def stop_all(self) -> None:
        """Send SIGTERM, later stages first; kill and report children that do not end in time. Never raises."""
        self._state.phase = "stopping"
        self.save_state()
        for stages in ((2, 1), (0,)):  # The services stop together, and then the brokers and Valkey.
            members = [child for child in self.all if child.spec.stage in stages]
            for child in members:
                child.signal(signal.SIGTERM)
                child.signal(signal.SIGCONT)  # a stopped process must continue to end
            deadline = time.monotonic() + STOP_TIMEOUT_SECONDS
            for child in members:
                self._wait_ended(child, deadline)

    def _wait_ended(self, child: Child, deadline: float) -> None:
        if child.process is None:
            return
        if not child.ends_within(max(POLL_SECONDS, deadline - time.monotonic())):
            self._say(f"{child.spec.name} did not end within {STOP_TIMEOUT_SECONDS:g} s and was killed")
        child.state.status, child.state.pid = "stopped", None

    def save_state_if_stale(self) -> None:
        """Write the state file if the last attempt has failed, or the fork server has changed."""
        if not self.is_state_written or self._state.fork_server_pid != self._forks.pid:
            self.save_state()

    def save_state(self) -> None:
        """Write the state file. A failure is only reported, so that the board keeps running on a full disk."""
        self._state.processes = [child.state for child in self.all]
        self._state.fork_server_pid = self._forks.pid
        try:
            self._state.save(self._layout.paths.state_file)
            self.is_state_written = True
        except OSError as error:
            if self.is_state_written:  # Report only the first failure.
                self._say(f"cannot write {self._layout.paths.state_file}, {PROGRAM} status is out of date: {error.strerror}")
            self.is_state_written = False
