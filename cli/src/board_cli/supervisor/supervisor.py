"""The process behind `board up`: it starts the board's processes in order, restarts those that die or freeze, and stops them.

It has one thread, and signals only set a flag. `run` never leaves a child behind. There are no resource limits.
This module has the signals, the lock of the data directory and the main loop. Each other duty has a class, which uses only
those below it:

    Starter           runs the steps of the start in order
    Monitor           checks the children regularly, and waits until they are ready
    Restarter         restarts dead and frozen children with back-off
    ControlRequests   stops and restarts children on request
    Reloading         runs the file watcher of `--reload`, and shows the errors in saved code
    Children          has the processes, and writes the state file
    Forks             runs the fork servers, which import modules once so that the children share memory
"""

import contextlib
import os
import signal
import socket
from collections.abc import Callable, Iterator
from functools import partial

from board_cli.deployment import lock
from board_cli.deployment.layout import Layout
from board_cli.deployment.purge_record import interval_seconds
from board_cli.deployment.state import State
from board_cli.drills import drill_lock
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.processes.forks import Forks
from board_cli.running.startup.preconditions import check_apache_kafka, check_brokers, check_data_directory, check_privacy
from board_cli.running.startup.steps import Say
from board_cli.supervisor import process_api
from board_cli.supervisor.actions import Actions
from board_cli.supervisor.children import POLL_SECONDS, Children
from board_cli.supervisor.control import Control
from board_cli.supervisor.control_requests import ControlRequests
from board_cli.supervisor.drill_broker import DrillBrokerRemover
from board_cli.supervisor.http_server import Request, Response
from board_cli.supervisor.messages import explain
from board_cli.supervisor.monitoring import Monitor
from board_cli.supervisor.nightly_backups import NightlyBackups
from board_cli.supervisor.purge_timer import Timer
from board_cli.supervisor.reloading import Reloading
from board_cli.supervisor.restarting import Restarter
from board_cli.supervisor.security import Security
from board_cli.supervisor.starting import Starter

# The pause of the main loop while all children are ready and no drill runs. A signal, such as SIGCHLD, ends it at once.
IDLE_SECONDS = 3.0


class Stopped(Exception):
    """SIGTERM, SIGHUP or Ctrl-C arrived."""


class Supervisor:
    """Runs one board on this machine, from the start of its processes to their shutdown."""

    def __init__(self, layout: Layout, say: Say, *, reloads: bool = False) -> None:
        self.layout = layout
        self.say = say
        self.state = State(
            pid=os.getpid(),
            port_base=layout.port_base,
            external_broker=layout.external_broker,
            brokers=layout.brokers,
            public_url=layout.public_url,
            kafka_config=layout.kafka_config,
            secure=layout.secure,
            low_memory=layout.low_memory,
        )
        self._stop_requested = False
        self._security = Security(layout, say)
        self._forks = Forks(layout, self._while_forking, say)
        self._children = Children(layout, self._say, self.state, self._forks)
        self._reloading = Reloading(layout, self._say, is_on=reloads)
        self._requests = ControlRequests(layout, self._say, self._children, self._forks, self._reloading)
        restarter = Restarter(layout, self._say, self._children, self._requests, self._reloading)
        self._monitor = Monitor(layout, self._say, self._children, restarter, self.raise_if_stopped)
        self._during_imports = self._monitor.during("importing modules")
        self._starter = Starter(
            layout,
            self._say,
            children=self._children,
            forks=self._forks,
            monitor=self._monitor,
            security=self._security,
            raise_if_stopped=self.raise_if_stopped,
        )
        self.children = self._children.all
        self.log_warnings = self._starter.log_warnings

    def run(self, on_ready: Callable[[], None]) -> None:
        """Start everything, monitor it until SIGTERM or Ctrl-C, stop everything. Raises CliError if it cannot start."""
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(number, self._request_stop)
        check_data_directory(self.layout)
        check_privacy(self.layout, self.say)
        check_brokers(self.layout)
        check_apache_kafka(self.layout)
        purge_seconds, backups = interval_seconds(), NightlyBackups(self.layout)
        directory_lock = take_lock(self.layout)
        try:
            drill_lock.end(self.layout)  # A drill (a failure experiment) may have outlived an earlier supervisor.
            drill_lock.restore_dead(self.layout)  # Undoes the changes that a killed drill has left.
            self._starter.start()
            with (
                contextlib.closing(Actions(self.layout, self._requests.stop_worker)) as actions,
                contextlib.closing(Control(self.layout, partial(self._respond, actions))) as control,
                contextlib.closing(Timer(self.layout, purge_seconds)) as purges,
                contextlib.closing(backups),
                contextlib.closing(DrillBrokerRemover(self.layout, self.say)) as remover,
                _signal_wakeup() as wakeup,
            ):
                control.interrupt_by(wakeup)
                self._monitor.show_problems()
                self.state.phase = "ready"
                self._children.save_state()
                on_ready()
                while True:
                    actions.tick()
                    self._monitor.tick()
                    self._reloading.tick()
                    remover.tick(self._children.membership)
                    purges.tick()
                    backups.tick()
                    self._security.tick()  # Renews TLS certificates.
                    control.serve(IDLE_SECONDS if self._monitor.is_idle() else POLL_SECONDS * 2)
        except Stopped:
            self.say("stopping")
        except OSError as error:
            raise CliError(explain(error)) from error
        finally:
            self._reloading.close()
            self._forks.close()
            self._children.stop_all()
            for path in (self.layout.paths.state_file, self.layout.paths.state_file.with_suffix(".tmp")):
                with contextlib.suppress(OSError):
                    path.unlink()
            directory_lock.release()

    def raise_if_stopped(self) -> None:
        if self._stop_requested:
            raise Stopped

    def _request_stop(self, number: int, frame: object) -> None:
        self._stop_requested = True

    def _say(self, text: str) -> None:
        """Look up `say` at each call, because a program may replace that attribute."""
        self.say(text)

    def _while_forking(self) -> None:
        """The check while a fork server is awaited. Its imports take long at the first start, when our code has no bytecode."""
        if self.state.phase == "starting":
            self._during_imports()
        else:
            self.raise_if_stopped()

    def _respond(self, actions: Actions, request: Request) -> Response | None:
        return actions.respond(request) or process_api.respond(self._requests.act, request)


@contextlib.contextmanager
def _signal_wakeup() -> Iterator[socket.socket]:
    """Yield a socket on which a byte arrives for each handled signal, including the exit of a child."""
    wakeup, writer = socket.socketpair()
    with wakeup, writer:
        writer.setblocking(False)
        signal.signal(signal.SIGCHLD, lambda number, frame: None)
        signal.set_wakeup_fd(writer.fileno(), warn_on_full_buffer=False)
        try:
            yield wakeup
        finally:
            signal.set_wakeup_fd(-1)


def take_lock(layout: Layout) -> lock.Lock:
    """Lock the data directory for this process. Raises CliError if another board has the lock, or it cannot be written."""
    try:
        return lock.take(layout.paths.lock_file)
    except lock.Held as held:
        raise already_running(layout, held.pid) from None
    except OSError as error:
        raise CliError(f"{layout.paths.lock_file} cannot be written: {explain(error)}") from error


def already_running(layout: Layout, pid: int) -> CliError:
    return CliError(
        f"a board already runs on {layout.data} (process {pid}); end it with {PROGRAM} down, "
        "or use another data directory with --data DIR"
    )
