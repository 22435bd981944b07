"""Describes one process to the code that starts, watches and stops it (`board_cli.running.processes`)."""

from dataclasses import dataclass
from pathlib import Path

STOP_TIMEOUT_SECONDS = 4.0


@dataclass(frozen=True)
class ProcessSpec:
    name: str
    command: tuple[str, ...]
    cwd: Path
    env: dict[str, str]
    stage: int  # Processes of one stage start together; stages stop in reverse.
    port: int
    ready_url: str | None = None
    kind: str = ""  # What `status` shows next to its name.
    metrics_url: str | None = None  # Only brokers have this.
    descriptors: tuple[int, ...] = ()  # File descriptors that the process inherits.
    # Whether it may be forked from a process that has preloaded the libraries (fork server). The command must be a Python script.
    forked: bool = False
    # Processes with equal `shares` get a fork server of their own, with these arguments: Django settings or modules to preload.
    shares: tuple[str, ...] = ()
    is_kafka_client: bool = False  # Whether it connects to the bootstrap servers of its environment.
    # In low-memory mode, the worker and the jobs that run as threads of this process. Each still has its own port.
    parts: tuple["ProcessSpec", ...] = ()
    liveness_port: int | None = None  # A worker's health port, at which the supervisor checks that it is not frozen.
