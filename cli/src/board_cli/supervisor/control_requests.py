"""Carries out the requests to end a child: those of `./board stop`, `restart` and `dev`, the file watcher and the console.

No request waits for its child, because the supervisor has one thread. `act` begins the shutdown, and `advance` continues it in
each turn of the main loop. The HTTP routes are in `process_api` and `actions`.
"""

import signal

from board_cli.deployment import lock
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients.supervisor import Action
from board_cli.running.processes.child import Child
from board_cli.running.processes.forks import Forks
from board_cli.running.startup.steps import Say
from board_cli.services import Service
from board_cli.supervisor.action_effects import StoppedChild
from board_cli.supervisor.children import Children
from board_cli.supervisor.reloading import Reloading


class ControlRequests:
    """Refuses or accepts a request, and then follows each of its children until that may start again."""

    def __init__(self, layout: Layout, say: Say, children: Children, forks: Forks, reloading: Reloading) -> None:
        self._layout = layout
        self._say = say
        self._children = children
        self._forks = forks
        self._reloading = reloading

    def stop_worker(self, service: Service) -> StoppedChild:
        """Stop a worker for an action of the console. Raises CliError to refuse."""
        name = self._layout.process_of(f"{service.name} worker")
        self._check_names(Action.STOP, [name])
        self._say(f"stopping {name}, as the console has asked")
        return StoppedChild(next(child for child in self._children if child.spec.name == name))

    def act(self, action: Action, names: list[str]) -> None:
        """Begin to end these children. They start again, unless they are to stay down. Raises CliError to refuse."""
        children = [child for child in self._children if child.spec.name in names]
        if action is not Action.RELOAD:
            self._check_request(action, names)
        for child in children:
            if action is Action.RELOAD and self._is_in_dev(child.spec.name):
                self._say(f"{child.spec.name} keeps its code until you run {PROGRAM} dev again")
            if action is not Action.RELOAD:
                child.restart.stays_stopped = action is Action.STOP
            child.ask_to_end()
        self._reloading.forget_shown_errors()
        self._forks.refresh()
        self._children.save_state()
        signal.raise_signal(signal.SIGCHLD)  # This wakes the main loop, also if none of the children was running.

    def advance(self, child: Child) -> None:
        """Advance a child that was asked to end: kill it when it is late, and once it has ended, keep it down or restart it."""
        if child.process is not None and child.end_of() is None:
            child.kill_if_shutdown_is_late()
            return
        child.state.pid = None
        if child.restart.stays_stopped:
            self._set_status(child, "stopped")
        elif self._is_in_dev(child.spec.name):
            self._set_status(child, "dev")
        else:
            if child.state.status == "dev":  # A library may have been edited meanwhile.
                self._forks.refresh()
            child.restart_after_shutdown()

    def _check_request(self, action: Action, names: list[str]) -> None:
        if lock.holder(self._layout.paths.drill_lock_file) is not None:
            raise CliError("a drill or a change of the brokers is running; try again when it has ended")
        self._check_names(action, names)

    def _check_names(self, action: Action, names: list[str]) -> None:
        for name in names:
            if not any(child.spec.name == name for child in self._children):
                raise CliError(f"the board was started without {name}; run {PROGRAM} down, and start it again")
            if action is not Action.DEV and self._is_in_dev(name):
                raise CliError(f"{name} runs under {PROGRAM} dev; end it in that terminal")

    def _is_in_dev(self, name: str) -> bool:
        return lock.holder(self._layout.paths.dev_lock_file(name)) is not None

    def _set_status(self, child: Child, status: str) -> None:
        if child.state.status != status:
            child.state.status = status
            self._children.save_state()
