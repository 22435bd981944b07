"""Restarts the children that have died or frozen, when their `RestartSchedule` says so.

A drill is a failure experiment in another process. It may "hold" a child, which is not restarted until the drill releases it.
A child that was asked to end is left to `ControlRequests`, until that schedules its start.
"""

import contextlib

from board_cli.deployment.layout import Layout
from board_cli.drills import journal
from board_cli.errors import CliError
from board_cli.running.processes.child import Child
from board_cli.running.startup.steps import Say
from board_cli.supervisor.children import Children
from board_cli.supervisor.control_requests import ControlRequests
from board_cli.supervisor.messages import end_of_log, explain
from board_cli.supervisor.reloading import Reloading

# A child that dies this many times in a row before it is ready cannot start: `up` gives up with the end of its log;
# a board that was ready reports it once and continues to retry.
FAILED_STARTS_MAX = 3


class Restarter:
    """Reports why a child has ended, and starts it again when that is due."""

    def __init__(self, layout: Layout, say: Say, children: Children, requests: ControlRequests, reloading: Reloading) -> None:
        self._layout = layout
        self._say = say
        self._children = children
        self._requests = requests
        self._reloading = reloading

    def kill_frozen(self) -> None:
        """Kill the workers that have stopped responding. `reap` then starts them again."""
        for child in self._children:
            if child.is_frozen():
                self._say(f"{child.spec.name} is frozen; killing it; the stacks of its threads are in {child.log_path}")
                child.kill_with_stack_dump()

    def reap(self, *, starting: bool) -> None:
        """Notice dead children, and restart those that are due and not held by a drill. `starting`: the board is not up yet."""
        for child in self._children:
            if child.is_asked_to_end:
                self._requests.advance(child)
            if child.is_asked_to_end:  # It is still ending, or stays down.
                continue
            if child.restart.due_at is None:
                cause = child.end_of()
                if cause is None:
                    continue
                if self._is_held(child):
                    self._hold(child, cause)
                else:
                    self._died(child, cause, starting=starting)
            elif child.restart.is_due() and not self._is_held(child):
                self._restart(child, starting=starting)

    def _restart(self, child: Child, *, starting: bool) -> None:
        # Its command may have changed: a broker can migrate to Apache Kafka, and brokers come and go.
        with contextlib.suppress(CliError):  # If a settings file is damaged, the old command is kept.
            child.spec = next((spec for spec in self._layout.processes() if spec.name == child.spec.name), child.spec)
        try:
            self._children.start(child)
        except OSError as error:  # no room for its log, for instance
            self._died(child, explain(error), starting=starting)
        except CliError as error:
            self._died(child, str(error), starting=starting)
        self._children.save_state()

    def _is_held(self, child: Child) -> bool:
        """Return whether a drill keeps the child stopped. Ask after the exit: a drill writes its journal before it kills."""
        return child.spec.name in journal.held(self._layout.paths.drill_journal)

    def _hold(self, child: Child, cause: str) -> None:
        """Record that a drill has ended the child, which restarts as soon as the drill releases it."""
        child.restart.at_once()
        child.state.status, child.state.pid = "held", None
        self._children.save_state()  # Saved before the message, because whoever reads the message checks the state file next.
        self._say(f"{child.spec.name} ended ({cause}); a drill keeps it stopped")

    def _died(self, child: Child, cause: str, *, starting: bool) -> None:
        """Schedule a restart with exponential back-off. While the board is starting, raise CliError if retries cannot help."""
        child.mark_crashed()
        failed_starts, seconds = child.restart.failed_starts, child.restart.backoff_seconds
        if starting and (failed_starts >= FAILED_STARTS_MAX or child.refused):  # `refused`: a setting is invalid.
            raise CliError(f"{child.spec.name} does not start ({cause}); {end_of_log(child)}")
        if self._reloading.is_on and failed_starts and not starting:
            self._wait_for_save(child, cause)
            return
        verb = "ended" if cause == "exit status 0" else "died"  # `./board brokers` restarts a process by asking it to end.
        self._say(f"{child.spec.name} {verb} ({cause}); starting it again in {seconds:g} s; log: {child.log_path}")
        if failed_starts == FAILED_STARTS_MAX:
            self._say(f"{child.spec.name} keeps dying at start; retrying; {end_of_log(child)}")
        self._children.save_state()

    def _wait_for_save(self, child: Child, cause: str) -> None:
        """Show once why a reloaded child does not start. It is still retried now and then, since the cause may be an outage."""
        child.restart.after_longest_backoff()
        self._children.save_state()
        self._reloading.show_failed_start(child, cause)
