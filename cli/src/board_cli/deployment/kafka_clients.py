"""Builds the settings of the commands' Kafka clients from the board's client properties file (TLS, SASL and so on).

A command registers its board once with `use`, and afterwards a broker's address is enough to find the file. Settings that the
caller passes override the file's, because the failure experiments (drills) depend on exact settings.
"""

from collections.abc import Mapping
from typing import Any

from tinykraft_wire.client.client_file import ClientFile, ClientFileError
from tinykraft_wire.client.failover import with_failover
from tinykraft_wire.client.security import ClientSecurity

from board_cli.deployment.board_config import KAFKA_CONFIG
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError

# The group id of consumers that join no group, as in the services. librdkafka requires one, and needs DESCRIBE on it.
READER_GROUP = "board-reader"
_paths: dict[str, str] = {}  # Maps host:port to the path of the properties file, which is read when a client needs it.
_files: dict[str, ClientFile] = {}  # The files that have been read, by path.


def use(layout: Layout) -> None:
    use_file(layout.bootstrap_servers, layout.client_file())


def use_file(bootstrap_servers: str, path: str) -> None:
    """Register the properties file for these brokers. `path` is empty if they need none."""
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
    """Return the registered client properties, from a cache. Raises CliError if their file is unreadable or invalid."""
    path = _paths.get(bootstrap_servers.partition(",")[0], "")
    if path not in _files:
        _files[path] = read(path) if path else ClientFile()
    return _files[path]


def for_producer(bootstrap_servers: str, own: Mapping[str, Any] | None = None) -> dict[str, Any]:
    """Return the settings of a producer or an admin client, overridden by `own`. Raises CliError as `file_of` does.

    The client logs nothing, because commands report problems themselves.
    """
    return {**file_of(bootstrap_servers).for_producer(), "bootstrap.servers": bootstrap_servers, "log_level": 0, **(own or {})}


def for_consumer(bootstrap_servers: str, own: Mapping[str, Any]) -> dict[str, Any]:
    """Like `for_producer`, for a consumer without auto-commit. `with_failover` makes it leave a hanging broker soon."""
    ours = {"bootstrap.servers": bootstrap_servers, "log_level": 0, "group.id": READER_GROUP, "enable.auto.commit": False}
    return with_failover({**file_of(bootstrap_servers).for_consumer(), **ours, **own})


def security(bootstrap_servers: str) -> ClientSecurity:
    """Return the TLS and SASL settings for `tinykraft_cluster`. Raises CliError if they are invalid or unsupported there."""
    try:
        return file_of(bootstrap_servers).security
    except ClientFileError as error:
        raise CliError(f"{KAFKA_CONFIG}: {error}") from None


def options(layout: Layout) -> tuple[str, ...]:
    """Return the command line options with which `tinykraft` reaches the board's cluster."""
    path = layout.client_file()
    return ("--bootstrap-server", layout.bootstrap_servers, *(("--command-config", path) if path else ()))
