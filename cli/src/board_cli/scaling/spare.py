"""Lets the steps of `scaling.brokers` add and remove the spare broker under Docker Compose, for the drill that adds a broker.

Its container is always there, and runs a broker only while this process holds a lease on it (`processes.container_parent`).
"""

import contextlib
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from board_cli.deployment.containers import SPARE_BROKER, DrillLayout
from board_cli.deployment.current import deployment
from board_cli.deployment.state import ProcessState, State
from board_cli.running.processes.container_parent import START, STATE
from board_cli.running.processes.parent_client import Parents
from board_cli.scaling.running import RunningCluster


class ComposeCluster(RunningCluster):
    """Starts and stops the spare broker itself, because there is no supervisor that follows the stored `Membership`."""

    def __init__(self, layout: DrillLayout, parents: Parents | None, say: Callable[[str], None] | None = None) -> None:
        """Without `parents`, drills are off. The spare broker cannot run then, but it can still be removed from the cluster."""
        super().__init__(layout, say)
        self._parents, self._name = parents, layout.broker_name(SPARE_BROKER)
        self._lease: contextlib.ExitStack | None = None

    def record(self, **changes: Any) -> None:
        replace(self.layout.membership, **changes).save(self.layout.data)
        is_wanted = SPARE_BROKER in self.layout.broker_ids
        if is_wanted and self._lease is None and self._parents is not None:
            self._lease = contextlib.ExitStack()
            self._lease.enter_context(self._parents.lease(self._name, START))
        elif not is_wanted and self._lease is not None:
            self._lease.close()
            self._lease = None

    def _state(self) -> State:
        """Return a state that lists only the spare broker, and only while it runs."""
        deployment().require_up(self.layout)
        replies = {} if self._parents is None else self._parents.ask(self._name, STATE)
        pids = [reply["pid"] for reply in replies.values() if reply["pid"]]
        return State(0, self.layout.port_base, phase="ready", processes=[ProcessState(self._name, "ready", pid) for pid in pids])
