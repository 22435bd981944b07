"""The URL and the options of the transport, checked before anything connects. No error repeats a password.

    tinykraft://[user:password@]host:port[,host:port...][/namespace][?option=value&...]

An option with a dot in its name is a security setting of Kafka's clients, in Java's spelling or in librdkafka's.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import unquote

from tinykraft_wire.client.client_file import ClientFile, ClientFileError
from tinykraft_wire.client.security import is_security_setting

from tinykraft_celery.errors import BadOption

Address = tuple[str, int]
DEFAULT_PORT = 9092
_URL = re.compile(r"\w+://(?:(?P<login>[^/?]*)@)?(?P<servers>[^/?]*)(?:/(?P<namespace>[^?]*))?(?:\?(?P<query>.*))?", re.DOTALL)
_SERVER = re.compile(r"(?:\[(?P<ipv6>[\w:.%]+)\]|(?P<host>[\w.-]+))(?::(?P<port>[0-9]{1,5}))?")
_RANGES: dict[str, tuple[type, float, float]] = {
    "replication_factor": (int, 1, 32767),
    "retention_days": (float, 0.01, 36500),
    "send_timeout": (float, 0.1, 3600),
    "idle_wait": (float, 0.05, 60),
    "max_deliveries": (int, 3, 10),
    "max_task_bytes": (int, 1000, 50_000_000),
}
SECRET = re.compile(r"[\w.]*(?:password|secret|jaas|key)[\w.]*")
_SWITCHES = ("create", "priorities", "bindings")
_TRUTH = {"true": True, "yes": True, "on": True, "1": True, "false": False, "no": False, "off": False, "0": False}


@dataclass(frozen=True)
class Options:
    """Made by `parse`. The README says what each one means; times are in seconds."""

    servers: tuple[Address, ...]
    namespace: str = "celery"
    security: tuple[tuple[str, str], ...] = field(default=(), repr=False)
    create: bool = True
    priorities: bool = True
    replication_factor: int | None = None
    retention_days: float = 14
    # Apache Kafka takes some 10 s to replace a leader that was killed.
    send_timeout: float = 15
    idle_wait: float = 0.4
    max_deliveries: int = 5
    max_task_bytes: int = 1_000_000
    bindings: bool = True

    @classmethod
    def parse(cls, url: str, transport_options: Mapping[str, Any] | None = None) -> "Options":
        """The URL's options go before `transport_options`, of which unknown ones are kombu's. BadOption."""
        parts = _URL.fullmatch(url.strip())
        if parts is None:
            raise BadOption("the broker URL must look like tinykraft://host:9092")
        query = _query(parts["query"] or "")
        given = {name: value for name, value in (transport_options or {}).items() if value is not None} | query
        file = _client_file(given.get("client_file"))
        security = {name: str(value) for name, value in {**file.properties, **given}.items() if is_security_setting(name)}
        if parts["login"]:
            user, _, password = parts["login"].partition(":")
            security |= {"sasl.username": unquote(user), "sasl.password": unquote(password)}
        namespace = unquote(parts["namespace"] or "").strip("/") or cls.namespace
        if not re.fullmatch(r"[A-Za-z0-9._-]{1,64}", namespace):
            raise BadOption("the URL's path is a namespace of up to 64 letters, digits, '.', '_' and '-'")
        servers = _servers(parts["servers"] or file.bootstrap_servers or "localhost")
        values = {name: _value(name, given[name]) for name in (*_RANGES, *_SWITCHES) if name in given}
        return cls(servers, namespace, tuple(sorted(security.items())), **values)


def without_secrets(url: str, mask: str = "**") -> str:
    """For logs. It also copes with a URL that `parse` refuses."""
    url = re.sub(rf"([?&]{SECRET.pattern}=)[^&]*", lambda found: found[1] + mask, url)
    return re.sub(r"(://[^:/?@]*:).*@", lambda found: f"{found[1]}{mask}@", url)


def _query(text: str) -> dict[str, str]:
    """A plus sign stays one: paths and passwords have them."""
    found = {unquote(name): unquote(value) for name, _, value in (pair.partition("=") for pair in text.split("&") if pair)}
    known = ("client_file", *_SWITCHES, *_RANGES)
    for name in found:
        if name not in known and not is_security_setting(name):
            shown = f" {name}" if re.fullmatch(r"[a-z_.]+", name) else ""
            raise BadOption(f"the URL has an unknown option{shown}; there are {', '.join(known)}, security.*, sasl.* and ssl.*")
    return found


def _client_file(given: Any) -> ClientFile:
    if isinstance(given, ClientFile):
        return given
    try:
        return ClientFile.read(given) if given else ClientFile()
    except ClientFileError as error:
        raise BadOption(f"client_file: {error}") from None


def _servers(text: str) -> tuple[Address, ...]:
    servers = []
    for server in filter(None, map(str.strip, text.split(","))):
        found = _SERVER.fullmatch(server)
        if found is None or not 0 < int(found["port"] or DEFAULT_PORT) < 65536:
            raise BadOption("the URL's brokers must be host:port, with commas between; in a password write / as %2F and ? as %3F")
        servers.append((found["ipv6"] or found["host"], int(found["port"] or DEFAULT_PORT)))
    if not servers:
        raise BadOption("the URL names no broker; write tinykraft://host:9092")
    return tuple(servers)


def _value(name: str, given: Any) -> Any:
    text = str(given).strip().lower()
    if name in _SWITCHES:
        if text not in _TRUTH:
            raise BadOption(f"{name}={given} is neither true nor false")
        return _TRUTH[text]
    kind, least, most = _RANGES[name]
    try:
        if least <= kind(text) <= most:
            return kind(text)
    except ValueError:
        pass
    raise BadOption(f"{name}={given} is not a {'whole ' if kind is int else ''}number from {least} to {most}")
