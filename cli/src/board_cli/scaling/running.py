"""Observes a running board while it is scaled: stores which brokers it should have, and waits for the supervisor to comply."""

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from tinykraft_cluster.snapshots import NoResponse
from tinykraft_cluster.values import Cluster

from board_cli.deployment import kafka_clients
from board_cli.deployment.layout import Layout
from board_cli.deployment.state import ProcessState, State, running_state
from board_cli.errors import CliError
from board_cli.installation import PROGRAM, tinykraft
from board_cli.running.clients.groups import cluster_snapshot
from board_cli.running.processes.parenthood import die_with_parent
from board_cli.terminal import working
from board_cli.waiting import StallTimeout

WAIT_SECONDS = 120.0
RESPONSE_SECONDS = 5.0
POLL_SECONDS = 0.2
# The controller refuses a change of the quorum until the previous one is committed, and until all nodes have registered.
ATTEMPTS, RETRY_SECONDS = 10, 1.0


class RunningCluster:
    """A handle on a running board. Its methods raise CliError if the board has stopped, or if a wait times out."""

    def __init__(self, layout: Layout, say: Callable[[str], None] | None = None, throttle: int | None = None) -> None:
        """Without `say`, nothing is printed. `throttle` limits the copying of replicas, in bytes per second."""
        self.layout = layout
        self.say = say or (lambda text: None)
        self._is_quiet = say is None
        self._throttle = () if throttle is None else ("--throttle", str(throttle))

    def record(self, **changes: Any) -> None:
        """Change fields of the stored `Membership`, the list of wanted brokers, and wake the supervisor to start or stop them."""
        replace(self.layout.membership, **changes).save(self.layout.data)
        kafka_clients.use(self.layout)  # Applies the board's client settings to the new bootstrap servers.
        # An idle supervisor sleeps for seconds, and this signal makes it look at its children at once.
        with contextlib.suppress(ProcessLookupError):
            os.kill(self._state().pid, signal.SIGCHLD)

    def processes(self) -> dict[str, ProcessState]:
        return {process.name: process for process in self._state().processes}

    def _state(self) -> State:
        state = running_state(self.layout)
        if state is None or state.phase != "ready":
            raise CliError(f"the board has stopped; start it with {PROGRAM} up")
        return state

    def restart(self, name: str) -> None:
        """Stop a process gracefully, and wait until the supervisor has restarted it with the current settings."""
        pid = self.processes()[name].pid
        if pid is not None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGTERM)
        self.wait(lambda: (now := self.processes()[name]).pid != pid and now.status == "ready", f"{name} to restart")

    def wait(self, condition: Callable[[], bool], what: str, timeout: StallTimeout | None = None) -> None:
        """Wait for the condition. One that can measure progress reports it to `timeout`."""
        with self._working(f"waiting for {what}"):
            is_met = any(condition() for _ in (timeout or StallTimeout(WAIT_SECONDS)).attempts(POLL_SECONDS, self._state))
        if not is_met:
            raise CliError(f"waited {WAIT_SECONDS:.0f} s for {what}; see {PROGRAM} status and {self.layout.paths.log_directory}")

    def _working(self, what: str) -> contextlib.AbstractContextManager[None]:
        return contextlib.nullcontext() if self._is_quiet else working(what)

    def snapshot(self) -> Cluster:
        """Return an empty snapshot if no broker responds."""
        try:
            return cluster_snapshot(self.layout.bootstrap_servers, RESPONSE_SECONDS)
        except NoResponse:
            return Cluster()

    def snapshot_with(self, condition: Callable[[Cluster], bool], what: str) -> Cluster:
        """Wait for a snapshot that has an active controller and satisfies the condition, and on while replicas join the ISR."""
        snapshot, timeout = Cluster(), StallTimeout(WAIT_SECONDS)

        def is_found() -> bool:
            nonlocal snapshot
            snapshot = self.snapshot()
            if snapshot.partitions:
                timeout.note(sum(len(partition.replicas) - len(partition.isr) for partition in snapshot.partitions.values()))
            return snapshot.quorum is not None and condition(snapshot)

        self.wait(is_found, what, timeout)
        return snapshot

    def move_replicas(self, command: str, *arguments: str, is_quiet: bool = False) -> None:
        """Run `tinykraft rebalance` or `decommission`, which takes as long as there are bytes to copy."""
        self._run(command, *arguments, *self._throttle, is_quiet=is_quiet or self._is_quiet)

    def administer(self, command: str, *arguments: str, is_done: Callable[[], bool] = lambda: False) -> None:
        """Run a command of `tinykraft`, with retries. `is_done` recognises an attempt that took effect although it failed."""
        for retries_left in reversed(range(ATTEMPTS)):
            try:
                if not is_done():
                    self._run(command, *arguments, is_quiet=True)
            except CliError:
                if not retries_left:
                    raise
                time.sleep(RETRY_SECONDS)
            else:
                return

    def _run(self, command: str, *arguments: str, is_quiet: bool) -> None:
        with self._working(f"running tinykraft {command}") if is_quiet else contextlib.nullcontext():
            result = subprocess.run(
                (tinykraft(), command, *kafka_clients.options(self.layout), *arguments),
                stdin=subprocess.DEVNULL,
                capture_output=is_quiet,
                text=True,
                check=False,
                # The command must die with this process, whose lock keeps drills and other scaling commands away.
                preexec_fn=die_with_parent(),
            )
        if result.returncode != 0:
            reason = f": {(result.stderr or result.stdout).strip()}" if is_quiet else ""
            raise CliError(f"tinykraft {command} has failed{reason}")
