"""The settings of every Kafka client that a command makes.

A command names its board once, with `use`; from then on the address of a broker is enough. A client's own settings override
those of the file, because a drill measures with exact ones.
"""

from collections.abc import Mapping
from typing import Any

from tinykraft_wire.client.client_file import ClientFile, ClientFileError
from tinykraft_wire.client.failover import with_failover
from tinykraft_wire.client.security import ClientSecurity

from board_cli.deployment.layout import KAFKA_CONFIG, Layout
from board_cli.errors import CliError

# Consumers that are in no group name this one, as those of the services do: the client wants one, and needs DESCRIBE on it.
READER_GROUP = "board-reader"
# host:port -> the path of the file, which is read when a client needs it.
_paths: dict[str, str] = {}
_files: dict[str, ClientFile] = {}


def use(layout: Layout) -> None:
    use_file(layout.bootstrap_servers, layout.client_file())


def use_file(bootstrap_servers: str, path: str) -> None:
    """`path` is empty for brokers that need no file."""
    _paths.update(dict.fromkeys(bootstrap_servers.split(","), path))
    _files.pop(path, None)


def read(path: str) -> ClientFile:
    """Read a file of client properties, and try it with the clients. Raises CliError if it cannot be read or is invalid."""
    from confluent_kafka import Consumer, Producer  # noqa: PLC0415 - not every command has a client

    try:
        file = ClientFile.read(path)
        file.try_out(Producer, Consumer)
    except ClientFileError as error:
        raise CliError(f"{KAFKA_CONFIG}: {error}") from None
    return file


def file_of(bootstrap_servers: str) -> ClientFile:
    """Return the client properties that `use` has registered for these brokers. The result is cached.

    Raises CliError if the client properties file cannot be read or is invalid.
    """
    path = _paths.get(bootstrap_servers.partition(",")[0], "")
    if path not in _files:
        _files[path] = read(path) if path else ClientFile()
    return _files[path]


def for_producer(bootstrap_servers: str, own: Mapping[str, Any] | None = None) -> dict[str, Any]:
    """Return the settings of a producer or an admin client, with `own` on top.

    Commands report problems themselves, so the client logs none. Raises CliError if the client properties file cannot be read or
    is invalid.
    """
    return {**file_of(bootstrap_servers).for_producer(), "bootstrap.servers": bootstrap_servers, "log_level": 0, **(own or {})}


def for_consumer(bootstrap_servers: str, own: Mapping[str, Any]) -> dict[str, Any]:
    """As `for_producer`. Nothing is committed automatically, and a broker that hangs is soon given up."""
    ours = {"bootstrap.servers": bootstrap_servers, "log_level": 0, "group.id": READER_GROUP, "enable.auto.commit": False}
    return with_failover({**file_of(bootstrap_servers).for_consumer(), **ours, **own})


def security(bootstrap_servers: str) -> ClientSecurity:
    """Return the TLS and login settings in the form that `tinykraft_cluster` takes.

    Raises CliError if the client properties are invalid, or cannot be used by that client.
    """
    try:
        return file_of(bootstrap_servers).security
    except ClientFileError as error:
        raise CliError(f"{KAFKA_CONFIG}: {error}") from None


def options(layout: Layout) -> tuple[str, ...]:
    """For the commands of `tinykraft`."""
    return (
        "--bootstrap-server",
        layout.bootstrap_servers,
        *(("--command-config", path) if (path := layout.client_file()) else ()),
    )
