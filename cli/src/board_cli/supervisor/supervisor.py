"""The process behind `board up`: it starts the board's processes in order, restarts those that die or freeze, and stops them.

It has one thread. Signals set a flag, and the main loop reaps children, restarts them with back-off, writes the state file on
every change, rotates the logs, and serves the control port. `run` never leaves a child behind. There are no resource limits.
Processes start in stages: 0 is the brokers and Valkey, 1 the workers, 2 the web servers and jobs. In low-memory mode, each
service is one process in stage 2. A drill is a failure experiment in another process; it may "hold" a child, which is then not
restarted. `Membership` is the stored list of brokers.
`Forks` runs fork servers, which import modules once and then fork the children, so that these share memory.
"""

import contextlib
import errno
import os
import signal
import socket
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial

from board_cli.clients import queues
from board_cli.clients.supervisor import Action
from board_cli.deployment import address, clubs, first_location, lock
from board_cli.deployment.layout import STOP_TIMEOUT_SECONDS, Layout, ProcessSpec
from board_cli.deployment.membership import Membership
from board_cli.deployment.purge_record import interval_seconds
from board_cli.deployment.state import State
from board_cli.drills import drill_lock, journal
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.processes import newer_shape
from board_cli.processes.child import Child
from board_cli.processes.forks import Forks
from board_cli.processes.log_rotation import LogRotator
from board_cli.securing.embedded import Security
from board_cli.services import SERVICES, Service
from board_cli.startup import bytecode, feature_levels, quorum_addresses, stores, valkey_choice
from board_cli.startup.loop_compiler import LoopCompiler
from board_cli.startup.preconditions import CLUSTER_FILE, check_apache_kafka, check_brokers, check_data_directory, check_ports
from board_cli.startup.steps import Check, Say, run_in_fork
from board_cli.supervisor import process_api
from board_cli.supervisor.action_effects import StoppedChild
from board_cli.supervisor.actions import Actions
from board_cli.supervisor.control import Control
from board_cli.supervisor.drill_broker import DrillBrokerRemover
from board_cli.supervisor.http_server import Request, Response
from board_cli.supervisor.nightly_backups import NightlyBackups
from board_cli.supervisor.purge_timer import Timer
from board_cli.supervisor.reloader_process import ReloaderProcess
from board_cli.upkeep import republishing
from board_cli.waiting import Reminder, StallTimeout

POLL_SECONDS = 0.05
# The pause of the main loop while all children are ready and no drill runs. A signal, such as SIGCHLD, ends it at once.
IDLE_SECONDS = 3.0
READY_TIMEOUT_SECONDS = 120.0
# A child that dies this many times in a row before it is ready cannot start: `up` gives up with the end of its log;
# a board that was ready reports it once and continues to retry.
FAILED_STARTS_MAX = 3
BACKOFF_FIRST_SECONDS = 0.5
BACKOFF_MAX_SECONDS = 10.0
HEALTHY_SECONDS = 30.0  # A child that lived this long is restarted with the first back-off.
TRACEBACK_LINES = 20
SLOW_START_SECONDS = 30.0  # After this long, the terminal shows why a running child is not ready.


class Stopped(Exception):
    """SIGTERM, SIGHUP or Ctrl-C arrived."""


class Supervisor:
    """Runs one board on this machine, from the start of its processes to their shutdown."""

    def __init__(self, layout: Layout, say: Say, *, reloads: bool = False) -> None:
        self.layout = layout
        self.say = say
        self.children: list[Child] = []
        self.log_warnings: list[str] = []  # Where the Kafka log and the databases disagreed at the start.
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
        self._security = Security(layout, say)
        self._log_rotator = LogRotator(layout.log_directory)
        self._during_imports = self._during("importing modules")
        self._forks = Forks(layout, self._while_forking, say)
        self._membership = Membership.initial(layout.brokers)
        self._reloader = ReloaderProcess(layout) if reloads else None
        self._shown_errors: set[str] = set()  # The last lines of the tracebacks that were shown since the last save.
        self._stop_requested = False
        self._state_is_written = True

    def run(self, on_ready: Callable[[], None]) -> None:
        """Start everything, monitor it until SIGTERM or Ctrl-C, stop everything. Raises CliError if it cannot start."""
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(number, self._request_stop)
        check_data_directory(self.layout)
        check_brokers(self.layout)
        check_apache_kafka(self.layout)
        purge_seconds, backups = interval_seconds(), NightlyBackups(self.layout)
        directory_lock = take_lock(self.layout)
        try:
            drill_lock.end(self.layout)  # A drill may have outlived an earlier supervisor.
            drill_lock.restore_dead(self.layout)  # Undoes the changes that a killed drill has left.
            self._start()
            with (
                contextlib.closing(Actions(self.layout, self._stop_worker)) as actions,
                contextlib.closing(Control(self.layout, partial(self._respond, actions))) as control,
                contextlib.closing(Timer(self.layout, purge_seconds)) as purges,
                contextlib.closing(backups),
                contextlib.closing(DrillBrokerRemover(self.layout, self.say)) as remover,
                contextlib.closing(LoopCompiler()) as compiler,
                _signal_wakeup() as wakeup,
            ):
                control.interrupt_by(wakeup)
                self._show_problems()
                self.state.phase = "ready"
                self._save()
                on_ready()
                if not self.layout.low_memory:  # A small server has no room for a compiler beside the board.
                    compiler.start_if_requested()
                while True:
                    actions.tick()
                    self._tick()
                    if self._reloader is not None:
                        self._reloader.tick()
                    remover.tick(self._membership)
                    purges.tick()
                    backups.tick()
                    compiler.tick()
                    self._security.tick()  # Renews TLS certificates.
                    control.serve(IDLE_SECONDS if self._is_idle() else POLL_SECONDS * 2)
        except Stopped:
            self.say("stopping")
        except OSError as error:
            raise CliError(_explain(error)) from error
        finally:
            self._stop_all()
            for path in (self.layout.state_file, self.layout.state_file.with_suffix(".tmp")):
                with contextlib.suppress(OSError):
                    path.unlink()
            directory_lock.release()

    def _request_stop(self, number: int, frame: object) -> None:
        self._stop_requested = True

    def _start(self) -> None:
        """Start each stage and wait until it is ready. Keys, tables and topics are created in stage 0, before any service."""
        check_ports(self.layout)
        valkey_choice.choose(self.layout.data, self.say)  # Without a usable server, nothing is started or changed.
        if self.layout.low_memory and bytecode.MISSING.exists():
            self.say("compiling bytecode (once), which saves memory")
            run_in_fork(bytecode.compile_libraries, self._during("compiling bytecode"), self.say)
        has_earlier_log = (self.layout.data / CLUSTER_FILE).exists() and not self.layout.republish_marker.exists()
        self._security.prepare()  # Writes the secrets of a secured board.
        stores.name_cluster(self.layout)
        stores.prepare_recovery(self.layout)
        quorum_addresses.before_start(self.layout)
        self._membership = self.layout.membership
        first_location.note(self.layout.data, self.layout.port_base)  # Lets a later start recognise a copied directory.
        address.store(self.layout.data, self.layout.port_base, self.layout.public_url)
        clubs.remember_objection(self.layout)
        self.children = [self._child(spec) for spec in self.layout.processes()]
        if any(child.spec.forked for child in self.children):
            self._forks.begin()
        self._forks.prepare([child.spec for child in self.children if child.spec.stage == 0])
        self.state.processes = [child.state for child in self.children]
        self._save()
        for stage in sorted({child.spec.stage for child in self.children}):
            for child in self.children:
                if child.spec.stage == stage:
                    self.say(f"starting {child.spec.name}")
                    self._start_child(child)
            if stage == 0:
                stores.make_keys(self.layout, self._during("making the keys"), self._forks.fork)
                # This must follow `make_keys`, because the Django settings read the keys.
                self._forks.prepare([child.spec for child in self.children if child.spec.stage > 0])
                for service in SERVICES.values():
                    if service.database:
                        self.say(f"migrating {service.name}")
                        stores.migrate(self.layout, service, self._during(f"migrating {service.name}"), self._forks.fork)
            self._wait_ready()
            if stage == 0:
                self.say(f"creating topics on {self.layout.bootstrap_servers}")
                run_in_fork(self._set_up_cluster, self._during("creating topics"), self.say)
                feature_levels.raise_levels(self.layout, self._during("checking the feature levels"), self.say)
                if has_earlier_log:  # Before the services start, this adds nothing to the board's peak memory.
                    self._check_log()
        self._forks.close_startup_servers()
        quorum_addresses.after_start(self.layout)
        run_in_fork(self._spread_leaders, self._during("electing leaders"), self.say)
        if self.layout.republish_marker.exists():  # After a restore, the log is refilled from the databases.
            # With `_tick`, a worker that dies meanwhile is started again.
            republishing.repair(self.layout, self.say, check=self._tick)
            self.layout.republish_marker.unlink(missing_ok=True)

    def _check_log(self) -> None:
        check = self._during("checking the log")
        for service in republishing.publishers():
            try:
                problem = stores.log_problem(self.layout, service, check, self._forks.fork)
            except CliError as error:  # The other services would wait as long.
                self.say(republishing.with_program(f"skipping the check of the log, which `board status` also makes: {error}"))
                return
            if problem:
                self.log_warnings.append(f"{service.name}: {republishing.with_program(problem)}")

    def _during(self, what: str) -> Check:
        """Return the check for a step of the start, which also says now and then that the step goes on."""
        reminder = Reminder()

        def check() -> None:
            self.raise_if_stopped()
            self._log_rotator.tick()
            if reminder.is_due():
                self.say(reminder.line(what))

        return check

    def _while_forking(self) -> None:
        """The check while a fork server is awaited. Its imports take long at the first start, which has no bytecode yet."""
        if self.state.phase == "starting":
            self._during_imports()
        else:
            self.raise_if_stopped()

    def _child(self, spec: ProcessSpec) -> Child:
        return Child(spec, self.layout.log_file(spec.name), self._forks.fork)

    def _start_child(self, child: Child) -> None:
        child.state.known_brokers = list(self._membership.brokers)
        child.state.known_controllers = list(self._membership.controllers)
        if child.spec.name == "valkey":
            self._choose_valkey(child)
        child.start()

    def _choose_valkey(self, child: Child) -> None:
        """Choose the program at every start, because the machine's may have been removed or downgraded. Raises CliError."""
        server = valkey_choice.choose(self.layout.data)
        child.spec = replace(child.spec, command=(server.path, *child.spec.command[1:]))
        self.state.valkey = server.description

    def _follow_membership(self) -> None:
        """Stop the brokers that `./board brokers` has removed, and have `_reap` start those that it has added."""
        try:
            if (membership := self.layout.membership) == self._membership:
                return
            specs = self.layout.processes()
        except CliError:
            return  # The membership file is damaged, so keep the current processes. Other commands report the damage.
        self._membership = membership
        old_children = {child.spec.name: child for child in self.children}
        self.children = [old_children.pop(spec.name) if spec.name in old_children else self._child(spec) for spec in specs]
        for child in self.children:
            if child.state.status == "waiting":  # It has never been started.
                self.say(f"starting {child.spec.name}")
                child.restart_at = time.monotonic()
        for child in old_children.values():  # Only the removed children are left here.
            self.say(f"stopping {child.spec.name}")
            child.signal(signal.SIGTERM)
            self._wait_ended(child, time.monotonic() + STOP_TIMEOUT_SECONDS)
        self.state.processes = [child.state for child in self.children]
        self._save()

    def _set_up_cluster(self, say: Say) -> None:
        """Create the topics. Only an external cluster may lack share groups, and then queues jobs in plain topics."""
        from board_cli.startup import prepare  # noqa: PLC0415 - only the forked process should load Kafka's client

        servers = self.layout.bootstrap_servers
        self._security.admit(self.raise_if_stopped)  # Grants or checks the ACLs.
        queue_topics = queues.classic_topics(servers) if self.layout.external_broker else []
        prepare.create_topics(servers, self.raise_if_stopped, say, queue_topics, is_stopped=True)
        self._security.admit(self.raise_if_stopped)  # Rights on the new topics could not be checked before they existed.
        if queue_topics:
            say("tasks run without share groups: the cluster has none, or grants the board no queue; see docs/operating.md")
        prepare.check_cluster(self.layout)

    def _spread_leaders(self, say: Say) -> None:
        from board_cli.startup import prepare  # noqa: PLC0415 - as in `_set_up_cluster`

        prepare.spread_leaders(self.layout, self.raise_if_stopped)

    def _wait_ready(self) -> None:
        """Wait until all started children are ready. Raises CliError, with the end of its log, if one fails.

        A worker that refuses a newer shape is not awaited, because the rebuild that cures it needs the running board.
        """
        timeout, reminder = StallTimeout(READY_TIMEOUT_SECONDS), Reminder()
        for _ in timeout.attempts(POLL_SECONDS):
            awaited = [child for child in self.children if not newer_shape.is_cause(child.problem)]
            if not (unready := [child for child in awaited if child.state.status not in ("waiting", "ready")]):
                return
            timeout.note(len(unready))
            if reminder.is_due():
                self.say(reminder.line(f"waiting for {', '.join(child.spec.name for child in unready)}"))
            self.raise_if_stopped()
            self._reap(starting=True)
            self._log_rotator.tick()
            self._note_ready()
        raise CliError(f"{unready[0].spec.name} was not ready within {READY_TIMEOUT_SECONDS:.0f} s; {_tail(unready[0])}")

    def _tick(self) -> None:
        self.raise_if_stopped()
        self._follow_membership()
        self._kill_frozen()
        self._reap(starting=False)
        self._log_rotator.tick()
        if not self._state_is_written or self.state.fork_server_pid != self._forks.pid:
            self._save()
        for child in self._note_ready():
            self.say(f"{child.spec.name} is ready again")
        self._show_problems()
        if drill_lock.is_suspended(self.layout):
            self.say("a drill is suspended; ending it, so that what it has changed is restored")
            drill_lock.end(self.layout)
        if drill_lock.restore_dead(self.layout):
            self.say("a drill was killed; what it had changed is restored")

    def _kill_frozen(self) -> None:
        """Kill the workers that have stopped responding. `_reap` then starts them again."""
        for child in self.children:
            if child.is_frozen():
                self.say(f"{child.spec.name} is frozen; killing it; the stacks of its threads are in {child.log_path}")
                child.kill_with_stack_dump()

    def _show_problems(self) -> None:
        """Say once why a child runs without becoming ready. A newer shape is shown at once, because waiting does not help."""
        for child in self.children:
            if child.state.status != "starting" or not child.problem or child.has_shown_problem:
                continue
            if newer_shape.is_cause(child.problem) or time.monotonic() - child.started_at > SLOW_START_SECONDS:
                child.has_shown_problem = True
                self.say(f"{child.spec.name} is not ready: {newer_shape.with_commands(child.problem, child.spec.name)}")

    def _respond(self, actions: Actions, request: Request) -> Response | None:
        return actions.respond(request) or process_api.respond(self._act, request)

    def _stop_worker(self, service: Service) -> StoppedChild:
        """Stop a worker for an action of the console. Raises CliError to refuse."""
        name = self.layout.process_of(f"{service.name} worker")
        self._check_names(Action.STOP, [name])
        self.say(f"stopping {name}, as the console has asked")
        return StoppedChild(next(child for child in self.children if child.spec.name == name))

    def _act(self, action: Action, names: list[str]) -> None:
        """Begin to end these children. `_reap` starts them again, unless they are to stay down. Raises CliError to refuse."""
        children = [child for child in self.children if child.spec.name in names]
        if action is not Action.RELOAD:
            self._check_request(action, names)
        for child in children:
            if action is Action.RELOAD and self._is_in_dev(child.spec.name):
                self.say(f"{child.spec.name} keeps its code until you run {PROGRAM} dev again")
            if action is not Action.RELOAD:
                child.stays_stopped = action is Action.STOP
            child.ask_to_end()
        self._shown_errors.clear()
        self._forks.refresh()
        self._save()
        signal.raise_signal(signal.SIGCHLD)  # This wakes the main loop, also if none of the children was running.

    def _check_request(self, action: Action, names: list[str]) -> None:
        if lock.holder(self.layout.drill_lock_file) is not None:
            raise CliError("a drill or a change of the brokers is running; try again when it has ended")
        self._check_names(action, names)

    def _check_names(self, action: Action, names: list[str]) -> None:
        for name in names:
            if not any(child.spec.name == name for child in self.children):
                raise CliError(f"the board was started without {name}; run {PROGRAM} down, and start it again")
            if action is not Action.DEV and self._is_in_dev(name):
                raise CliError(f"{name} runs under {PROGRAM} dev; end it in that terminal")

    def _is_in_dev(self, name: str) -> bool:
        return lock.holder(self.layout.dev_lock_file(name)) is not None

    def _follow_request(self, child: Child, now: float) -> None:
        """Advance a child that was asked to end: kill it when it is late, and once it has ended, keep it down or restart it."""
        assert child.kill_at is not None
        if child.process is not None and child.end_of() is None:
            if now >= child.kill_at:
                child.signal(signal.SIGKILL)
            return
        child.state.pid = None
        if child.stays_stopped:
            self._set_status(child, "stopped")
        elif self._is_in_dev(child.spec.name):
            self._set_status(child, "dev")
        else:
            if child.state.status == "dev":  # A library may have been edited meanwhile.
                self._forks.refresh()
            child.kill_at = None
            child.restart_at = now

    def _set_status(self, child: Child, status: str) -> None:
        if child.state.status != status:
            child.state.status = status
            self._save()

    def _is_idle(self) -> bool:
        is_ready = all(child.state.status in ("ready", "stopped") for child in self.children)
        return is_ready and self._state_is_written and lock.holder(self.layout.drill_lock_file) is None

    def _note_ready(self) -> list[Child]:
        """Mark the children that have become ready since the last call, and return them."""
        became_ready = [child for child in self.children if child.state.status == "starting" and child.is_ready()]
        for child in became_ready:
            child.state.status, child.failed_starts = "ready", 0
        if became_ready:
            self._save()
        return became_ready

    def _reap(self, *, starting: bool) -> None:
        """Notice dead children, and restart those that are due and not held by a drill. `starting`: the board is not up yet."""
        now = time.monotonic()
        for child in self.children:
            if child.kill_at is not None:
                self._follow_request(child, now)
            if child.kill_at is not None:  # It is still ending, or stays down.
                continue
            if child.restart_at is None:
                cause = child.end_of()
                if cause is None:
                    continue
                if self._is_held(child):
                    self._hold(child, cause, now)
                else:
                    self._died(child, cause, now, starting=starting)
            elif now >= child.restart_at and not self._is_held(child):
                # Its command may have changed: a broker can migrate to Apache Kafka, and brokers come and go.
                with contextlib.suppress(CliError):  # If a settings file is damaged, the old command is kept.
                    child.spec = next((spec for spec in self.layout.processes() if spec.name == child.spec.name), child.spec)
                try:
                    self._start_child(child)
                except OSError as error:  # no room for its log, for instance
                    self._died(child, _explain(error), now, starting=starting)
                except CliError as error:
                    self._died(child, str(error), now, starting=starting)
                self._save()

    def _is_held(self, child: Child) -> bool:
        """Return whether a drill keeps the child stopped. Ask after the exit: a drill writes its journal before it kills."""
        return child.spec.name in journal.held(self.layout.drill_journal)

    def _hold(self, child: Child, cause: str, now: float) -> None:
        """Record that a drill has ended the child, which restarts as soon as the drill releases it."""
        child.restart_at, child.backoff_seconds = now, 0.0
        child.state.status, child.state.pid = "held", None
        self._save()  # Saved before the message, because whoever reads the message checks the state file next.
        self.say(f"{child.spec.name} ended ({cause}); a drill keeps it stopped")

    def _died(self, child: Child, cause: str, now: float, *, starting: bool) -> None:
        """Schedule a restart with exponential back-off. While the board is starting, raise CliError if retries cannot help."""
        if child.state.status != "ready":
            child.failed_starts += 1
        if starting and (child.failed_starts >= FAILED_STARTS_MAX or child.refused):  # `refused`: a setting is invalid.
            raise CliError(f"{child.spec.name} does not start ({cause}); {_tail(child)}")
        was_healthy = child.backoff_seconds == 0 or now - child.started_at > HEALTHY_SECONDS
        child.backoff_seconds = BACKOFF_FIRST_SECONDS if was_healthy else min(child.backoff_seconds * 2, BACKOFF_MAX_SECONDS)
        child.restart_at = now + child.backoff_seconds
        child.state.status, child.state.pid = "restarting", None
        child.state.restarts += 1
        if self._reloader is not None and child.failed_starts and not starting:
            self._wait_for_save(child, cause, now)
            return
        self.say(f"{child.spec.name} died ({cause}); starting it again in {child.backoff_seconds:g} s; log: {child.log_path}")
        if child.failed_starts == FAILED_STARTS_MAX:
            self.say(f"{child.spec.name} keeps dying at start; retrying; {_tail(child)}")
        self._save()

    def _wait_for_save(self, child: Child, cause: str, now: float) -> None:
        """Show once why a reloaded child does not start. It is still retried now and then, since the cause may be an outage."""
        child.restart_at = now + BACKOFF_MAX_SECONDS
        self._save()
        if child.failed_starts > 1:
            return
        message = f"{child.spec.name} does not start ({cause}); mend the error, and save"
        error = child.log_tail(1)
        if error not in self._shown_errors:
            self._shown_errors.add(error)
            message += f"; the end of {child.log_path}:\n{child.log_tail(TRACEBACK_LINES)}"
        self.say(message)

    def _stop_all(self) -> None:
        """Send SIGTERM, later stages first; kill and report children that do not end in time. Never raises."""
        if self._reloader is not None:
            self._reloader.close()
        self._forks.close()
        self.state.phase = "stopping"
        self._save()
        for stages in ((2, 1), (0,)):  # The services stop together, and then the brokers and Valkey.
            members = [child for child in self.children if child.spec.stage in stages]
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
            self.say(f"{child.spec.name} did not end within {STOP_TIMEOUT_SECONDS:g} s and was killed")
        child.state.status, child.state.pid = "stopped", None

    def raise_if_stopped(self) -> None:
        if self._stop_requested:
            raise Stopped

    def _save(self) -> None:
        self.state.fork_server_pid = self._forks.pid
        try:
            self.state.save(self.layout.state_file)
            self._state_is_written = True
        except OSError as error:
            if self._state_is_written:  # Report only the first failure.
                self.say(f"cannot write {self.layout.state_file}, {PROGRAM} status is out of date: {error.strerror}")
            self._state_is_written = False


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
        return lock.take(layout.lock_file)
    except lock.Held as held:
        raise already_running(layout, held.pid) from None
    except OSError as error:
        raise CliError(f"{layout.lock_file} cannot be written: {_explain(error)}") from error


def already_running(layout: Layout, pid: int) -> CliError:
    return CliError(
        f"a board already runs on {layout.data} (process {pid}); end it with {PROGRAM} down, "
        "or use another data directory with --data DIR"
    )


def _tail(child: Child) -> str:
    return f"the end of {child.log_path}:\n{child.log_tail()}"


def _explain(error: OSError) -> str:
    if error.errno == errno.ENOSPC:
        return f"the disk is full ({error.filename or 'while writing'}); free some space and start again"
    return str(error)
