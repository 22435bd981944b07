"""The JSON file in which the supervisor (the process of `./board up`) publishes its state. Only its lock shows that it runs."""

import json
import os
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from board_cli.deployment import containers, kafka_clients, lock
from board_cli.deployment.current import deployment
from board_cli.deployment.layout import Layout
from board_cli.deployment.membership import BROKERS
from board_cli.deployment.ports import PORT_BASE
from board_cli.errors import CliError
from board_cli.files import write_atomically
from board_cli.installation import PROGRAM


@dataclass
class ProcessState:
    name: str
    # waiting | starting | ready | held (kept down by a drill) | restarting (after a crash) | stopping | stopped |
    # dev (`./board dev` runs it)
    status: str = "waiting"
    pid: int | None = None
    restarts: int = 0
    # The ids of the brokers and controllers that the board had when this process was last started.
    known_brokers: list[int] = field(default_factory=list)
    known_controllers: list[int] = field(default_factory=list)


@dataclass
class State:
    """The state for `./board status` and `./board up --detach`."""

    pid: int
    port_base: int
    external_broker: str = ""  # The host:port of an external cluster, or empty if the board runs its own brokers.
    brokers: int = BROKERS
    phase: str = "starting"  # starting | ready | stopping
    processes: list[ProcessState] = field(default_factory=list)
    public_url: str = ""
    # The process from which the services are forked (`board_cli.running.processes.fork_server`), or None while there is none.
    fork_server_pid: int | None = None
    # As in `Layout`.
    kafka_config: str = ""
    secure: bool | None = None
    low_memory: bool = False
    valkey: str = ""  # Which Valkey server was last started: its version, where it was found, and its path.

    def save(self, path: Path) -> None:
        write_atomically(path, json.dumps(asdict(self), indent=1))

    @classmethod
    def load(cls, path: Path) -> "State | None":
        """Read the file; None when it is missing or written by another version."""
        try:
            raw = json.loads(path.read_text())
            processes = [ProcessState(**process) for process in raw.pop("processes")]
            return cls(**raw, processes=processes)
        except (FileNotFoundError, ValueError, TypeError, KeyError, AttributeError):
            return None


def running_state(layout: Layout) -> State | None:
    """The state of the supervisor that holds the lock; None when none runs. The file of a killed one is ignored."""
    pid = lock.holder(layout.paths.lock_file)
    if pid is None:
        return None
    state = State.load(layout.paths.state_file)
    return state if state is not None and state.pid == pid else State(pid=pid, port_base=PORT_BASE)  # It has saved none yet.


def require_running(data: Path) -> tuple[Layout, State]:
    """Return the layout and state of the board on `data`, and point `kafka_clients` to it. Raises CliError if none runs."""
    if not deployment().has_supervisor:
        layout: Layout = containers.ComposeLayout(data, external_broker=os.environ["KAFKA_BOOTSTRAP_SERVERS"])
        deployment().require_up(layout)
        kafka_clients.use(layout)
        return layout, State(os.getpid(), layout.port_base, layout.external_broker, phase="ready")
    try:
        state = running_state(Layout(data))
    except OSError as error:
        raise CliError(f"the data directory {data} cannot be read: {error.strerror}") from error
    if state is None:
        raise CliError(f"no board is running on {data}; start it with {PROGRAM} up")
    layout = Layout(data, state.port_base, state.external_broker, state.brokers, public_url=state.public_url)
    layout = replace(layout, kafka_config=state.kafka_config, secure=state.secure, low_memory=state.low_memory)
    kafka_clients.use(layout)
    return layout, state
