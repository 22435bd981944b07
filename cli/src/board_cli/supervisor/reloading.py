"""What `./board up --reload` adds to the supervisor: the file watcher, and the tracebacks of code that does not start.

The watcher is a process of its own (`reloader`). It asks for restarts at the control port, as `./board restart` does.
"""

from board_cli.deployment.layout import Layout
from board_cli.running.processes.child import Child
from board_cli.running.startup.steps import Say
from board_cli.supervisor.reloader_process import ReloaderProcess

TRACEBACK_LINES = 20


class Reloading:
    """Runs the file watcher if reloading is on, and shows an error once, however many children fail with it."""

    def __init__(self, layout: Layout, say: Say, *, is_on: bool) -> None:
        self._say = say
        self.is_on = is_on
        self._watcher = ReloaderProcess(layout) if is_on else None
        self._shown_errors: set[str] = set()  # The last lines of the tracebacks that were shown since the last save.

    def tick(self) -> None:
        if self._watcher is not None:
            self._watcher.tick()

    def show_failed_start(self, child: Child, cause: str) -> None:
        """Say why a reloaded child does not start, unless this was a retry."""
        if child.restart.failed_starts > 1:
            return
        message = f"{child.spec.name} does not start ({cause}); mend the error, and save"
        error = child.log_tail(1)
        if error not in self._shown_errors:
            self._shown_errors.add(error)
            message += f"; the end of {child.log_path}:\n{child.log_tail(TRACEBACK_LINES)}"
        self._say(message)

    def forget_shown_errors(self) -> None:
        self._shown_errors.clear()

    def close(self) -> None:
        if self._watcher is not None:
            self._watcher.close()
