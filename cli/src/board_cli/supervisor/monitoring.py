"""The checks that the supervisor repeats: during a step of the start, while children become ready, and on the running board.

The supervisor has one thread, so whatever takes long calls one of them. Each raises if the board was told to stop, and rotates
the logs.
"""

import time

from board_cli.deployment import lock
from board_cli.deployment.layout import Layout
from board_cli.drills import drill_lock
from board_cli.errors import CliError
from board_cli.running.processes import newer_shape
from board_cli.running.processes.log_rotation import LogRotator
from board_cli.running.startup.steps import Check, Say
from board_cli.supervisor.children import POLL_SECONDS, Children
from board_cli.supervisor.messages import end_of_log
from board_cli.supervisor.restarting import Restarter
from board_cli.waiting import Reminder, StallTimeout

READY_TIMEOUT_SECONDS = 120.0
SLOW_START_SECONDS = 30.0  # After this long, the terminal shows why a running child is not ready.


class Monitor:
    """Watches the children, has the `Restarter` replace those that have ended, and reports their readiness."""

    def __init__(self, layout: Layout, say: Say, children: Children, restarter: Restarter, raise_if_stopped: Check) -> None:
        self._layout = layout
        self._say = say
        self._children = children
        self._restarter = restarter
        self._raise_if_stopped = raise_if_stopped
        self._log_rotator = LogRotator(layout.paths.log_directory)
        self._shown_starts: dict[str, float] = {}  # By a child's name, the time of the last start whose problem was shown.

    def during(self, what: str) -> Check:
        """Return the check for a step of the start, which also says now and then that the step goes on."""
        reminder = Reminder()

        def check() -> None:
            self._raise_if_stopped()
            self._log_rotator.tick()
            if reminder.is_due():
                self._say(reminder.line(what))

        return check

    def wait_ready(self) -> None:
        """Wait until all started children are ready. Raises CliError, with the end of its log, if one fails.

        A worker that refuses a newer shape is not awaited, because the rebuild that cures it needs the running board.
        """
        timeout, reminder = StallTimeout(READY_TIMEOUT_SECONDS), Reminder()
        for _ in timeout.attempts(POLL_SECONDS):
            awaited = [child for child in self._children if not newer_shape.is_cause(child.problem)]
            if not (unready := [child for child in awaited if child.state.status not in ("waiting", "ready")]):
                return
            timeout.note(len(unready))
            if reminder.is_due():
                self._say(reminder.line(f"waiting for {', '.join(child.spec.name for child in unready)}"))
            self._raise_if_stopped()
            self._restarter.reap(starting=True)
            self._log_rotator.tick()
            self._children.note_ready()
        raise CliError(f"{unready[0].spec.name} was not ready within {READY_TIMEOUT_SECONDS:.0f} s; {end_of_log(unready[0])}")

    def tick(self) -> None:
        """Check the running board once, and clean up after a drill (a failure experiment) that cannot do so itself."""
        self._raise_if_stopped()
        self._children.follow_membership()
        self._restarter.kill_frozen()
        self._restarter.reap(starting=False)
        self._log_rotator.tick()
        self._children.save_state_if_stale()
        for child in self._children.note_ready():
            self._say(f"{child.spec.name} is ready again")
        self.show_problems()
        if drill_lock.is_suspended(self._layout):
            self._say("a drill is suspended; ending it, so that what it has changed is restored")
            drill_lock.end(self._layout)
        if drill_lock.restore_dead(self._layout):
            self._say("a drill was killed; what it had changed is restored")

    def show_problems(self) -> None:
        """Say once why a child runs without becoming ready. A newer shape is shown at once, because waiting does not help."""
        for child in self._children:
            is_shown = self._shown_starts.get(child.spec.name) == child.started_at
            if child.state.status != "starting" or not child.problem or is_shown:
                continue
            if newer_shape.is_cause(child.problem) or time.monotonic() - child.started_at > SLOW_START_SECONDS:
                self._shown_starts[child.spec.name] = child.started_at
                self._say(f"{child.spec.name} is not ready: {newer_shape.with_commands(child.problem, child.spec.name)}")

    def is_idle(self) -> bool:
        """Return whether no change is expected, so that the next `tick` can wait."""
        is_ready = all(child.state.status in ("ready", "stopped") for child in self._children)
        return is_ready and self._children.is_state_written and lock.holder(self._layout.paths.drill_lock_file) is None
