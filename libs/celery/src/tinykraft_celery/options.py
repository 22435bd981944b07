"""Parses and validates the transport's URL and options, before anything connects. No error message includes a password.

    tinykraft://[user:password@]host:port[,host:port...][/namespace][?option=value&...]

An option with a dot in its name is a TLS or SASL property of Kafka's clients, under Java's name or librdkafka's.
"""

import logging
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from difflib import get_close_matches
from functools import lru_cache
from typing import Any
from urllib.parse import unquote

from tinykraft_wire.client.client_file import ClientFile, ClientFileError
from tinykraft_wire.client.security import is_security_setting

from tinykraft_celery.errors import BadOption

Address = tuple[str, int]
DEFAULT_PORT = 9092
_URL = re.compile(r"\w+://(?:(?P<login>[^/?]*)@)?(?P<servers>[^/?]*)(?:/(?P<namespace>[^?]*))?(?:\?(?P<query>.*))?", re.DOTALL)
_SERVER = re.compile(r"(?:\[(?P<ipv6>[\w:.%]+)\]|(?P<host>[\w.-]+))(?::(?P<port>[0-9]{1,5}))?")
# The type, minimum and maximum of each numeric option.
_RANGES: dict[str, tuple[type, float, float]] = {
    "replication_factor": (int, 1, 32767),
    "retention_days": (float, 0.01, 36500),
    "send_timeout": (float, 0.1, 3600),
    "idle_wait": (float, 0.05, 60),
    "max_deliveries": (int, 3, 10),
    "max_task_bytes": (int, 1000, 50_000_000),
    "max_worker_bytes": (int, 1000, 50_000_000),
}
_CHOICES = {"queue_order_strategy": ("round_robin", "priority", "sorted")}
SECRET = re.compile(r"[\w.]*(?:password|secret|jaas|key)[\w.]*")  # Matches the names of options whose values are masked.
_SWITCHES = ("create", "priorities", "bindings")  # The boolean options.
_OWN = (*_SWITCHES, *_RANGES, *_CHOICES)  # This transport's own options.
# kombu reads these itself, and adds a publisher's retry policy to them. The last two have no effect on this transport.
_KOMBU_OPTIONS = {
    *("max_retries", "interval_start", "interval_step", "interval_max", "connect_retries_timeout", "timeout"),
    *("errback", "callback", "on_revive", "retry_errors", "body_encoding", "deadletter_queue"),
    *("confirm_publish", "polling_interval"),
}
# What to do instead of an option of another transport, by a pattern for its name.
_ADVICE = {
    r"global_keyprefix|queue_name_prefix": "give each application a namespace, as in tinykraft://host:9092/staging",
    r"priority_steps|sep": "remove it; the levels are 0-2, 3-5, 6-8 and 9, and 9 goes first, the opposite of Redis",
    r"visibility_timeout|ack_emulation|unacked_.*": "remove it; a worker keeps a task for as long as the worker lives",
    r"socket_.*|.*_timeout|wait_time_seconds": "remove it; send_timeout and idle_wait set the times",
    r"kafka_.*_config|security_protocol|sasl_.*|ssl.*": "use security.protocol, sasl.* and ssl.*, or client_file",
    r"bootstrap.servers|master_name|sentinel.*|region|port": "name the brokers in the URL",
    r"num_partitions|topic_config": "change the topics with kafka-topics or kafka-configs",
}
# Maps other transports' options (as patterns) to the setting without which they are refused. If they were ignored, production
# would run the tasks of staging (1st row), priorities would be reversed (2nd), or a connection would be unencrypted (3rd).
_HARMFUL_WITHOUT = {
    r"global_keyprefix|queue_name_prefix": "namespace",
    r"priority_steps": "priorities=false",
    r"kafka_.*_config|security_protocol|sasl_.*|ssl.*": "security.protocol",
}
_BOOLEANS = {"true": True, "yes": True, "on": True, "1": True, "false": False, "no": False, "off": False, "0": False}


@dataclass(frozen=True)
class Options:
    """The transport's validated options (see docs/celery.md), from `parse`. `send_timeout` and `idle_wait` are in seconds."""

    servers: tuple[Address, ...]
    namespace: str = "celery"
    security: tuple[tuple[str, str], ...] = field(default=(), repr=False)
    create: bool = True  # Whether the transport may create topics and change their settings.
    priorities: bool = True
    replication_factor: int | None = None
    retention_days: float | None = None  # Without it, a task is kept until it is finished or discarded.
    send_timeout: float = 15  # Apache Kafka takes some 10 s to replace a leader that was killed.
    idle_wait: float = 0.4  # How long an idle worker's fetch waits for a task.
    max_deliveries: int = 5
    max_task_bytes: int = 1_000_000
    bindings: bool = True  # Whether the bindings of queues to exchanges are shared through a topic.
    max_worker_bytes: int = 16_000_000
    queue_order_strategy: str = "round_robin"

    @property
    def largest_message_bytes(self) -> int:
        """The size limit of the largest message that anybody may send.

        Workers have a higher limit than other senders, because they send a chord's results or a chain's next step after the work
        is done, when a refusal would lose that work.
        """
        return max(self.max_task_bytes, self.max_worker_bytes)

    @classmethod
    def parse(cls, url: str, transport_options: Mapping[str, Any] | None = None) -> "Options":
        """Parse a broker URL and Celery's `broker_transport_options`. Where both set an option, the URL wins.

        Raises BadOption if the URL or a value is invalid. An option of another transport raises BadOption if ignoring it would do
        harm, and is logged as a warning otherwise.
        """
        parts = _URL.fullmatch(url.strip())
        if parts is None:
            raise BadOption("the broker URL must look like tinykraft://host:9092")
        query = _query(parts["query"] or "")
        raw_options = {name: value for name, value in (transport_options or {}).items() if value is not None} | query
        file = _client_file(raw_options.get("client_file"))
        security = {name: str(value) for name, value in {**file.properties, **raw_options}.items() if is_security_setting(name)}
        if parts["login"]:
            user, _, password = parts["login"].partition(":")
            security |= {"sasl.username": unquote(user), "sasl.password": unquote(password)}
        namespace = unquote(parts["namespace"] or "").strip("/") or cls.namespace
        if not re.fullmatch(r"[A-Za-z0-9._-]{1,64}", namespace):
            raise BadOption("the URL's path is a namespace of up to 64 letters, digits, '.', '_' and '-'")
        servers = _servers(parts["servers"] or file.bootstrap_servers or "localhost")
        values = {name: _value(name, raw_options[name]) for name in _OWN if name in raw_options}
        options = cls(servers, namespace, tuple(sorted(security.items())), **values)
        # Whether each setting of _HARMFUL_WITHOUT is in effect.
        settings = {
            "namespace": namespace != cls.namespace,
            "priorities=false": not options.priorities,
            "security.protocol": "security.protocol" in security,
        }
        _check_foreign(raw_options, settings)
        return options


def without_secrets(url: str, mask: str = "**") -> str:
    """Return the URL with its password and secret options masked, for logs. It also accepts a URL that `parse` refuses."""
    url = re.sub(rf"([?&]{SECRET.pattern}=)[^&]*", lambda match: match[1] + mask, url)  # keeps "?name=" or "&name="
    return re.sub(r"(://[^:/?@]*:).*@", lambda match: f"{match[1]}{mask}@", url)  # keeps "://user:"


def _query(text: str) -> dict[str, str]:
    """Parse the URL's query. Unlike `parse_qs` this keeps plus signs, which paths and passwords may contain."""
    options = {unquote(name): unquote(value) for name, _, value in (pair.partition("=") for pair in text.split("&") if pair)}
    known = ("client_file", *_OWN)
    for name in options:
        if name not in known and not is_security_setting(name):
            label = f" {name}" if re.fullmatch(r"[a-z_.]+", name) else ""  # an odd name may be a piece of a password
            raise BadOption(f"the URL has an unknown option{label}; there are {', '.join(known)}, security.*, sasl.* and ssl.*")
    return options


def _check_foreign(raw_options: Mapping[str, Any], settings: Mapping[str, bool]) -> None:
    """Refuse the options of other transports if ignoring one of them would do harm, and warn of them otherwise."""
    foreign = [
        name for name in raw_options if name not in ("client_file", *_OWN, *_KOMBU_OPTIONS) and not is_security_setting(name)
    ]
    listing = ", ".join(f"{name} ({_advice(name)})" for name in foreign)
    problem = f"broker_transport_options has options that tinykraft:// does not have: {listing}"
    for pattern, setting in _HARMFUL_WITHOUT.items():
        if not settings[setting] and any(raw_options[name] and re.fullmatch(pattern, name) for name in foreign):
            raise BadOption(problem)
    if foreign:
        _warn_once(f"{problem}. They are ignored")


def _advice(name: str) -> str:
    if similar := get_close_matches(name, _OWN, n=1, cutoff=0.9):
        return f"did you mean {similar[0]}?"
    return next((text for pattern, text in _ADVICE.items() if re.fullmatch(pattern, name)), "remove it")


@lru_cache
def _warn_once(text: str) -> None:
    """Log each warning only once, although every connection parses the options again."""
    logging.getLogger("tinykraft_celery").warning("%s", text)


def _client_file(source: Any) -> ClientFile:
    if isinstance(source, ClientFile):
        return source
    try:
        return ClientFile.read(source) if source else ClientFile()  # a properties file, as for Kafka's --command-config
    except ClientFileError as error:
        raise BadOption(f"client_file: {error}") from None


def _servers(text: str) -> tuple[Address, ...]:
    servers = []
    for server in filter(None, map(str.strip, text.split(","))):
        match = _SERVER.fullmatch(server)
        if match is None or not 0 < int(match["port"] or DEFAULT_PORT) < 65536:
            raise BadOption("the URL's brokers must be host:port, with commas between; in a password write / as %2F and ? as %3F")
        servers.append((match["ipv6"] or match["host"], int(match["port"] or DEFAULT_PORT)))
    if not servers:
        raise BadOption("the URL names no broker; write tinykraft://host:9092")
    return tuple(servers)


def _value(name: str, raw_value: Any) -> Any:
    text = str(raw_value).strip().lower()
    if name in _SWITCHES:
        if text not in _BOOLEANS:
            raise BadOption(f"{name}={raw_value} is neither true nor false")
        return _BOOLEANS[text]
    if name in _CHOICES:
        if text not in _CHOICES[name]:
            raise BadOption(f"{name}={raw_value} is none of {', '.join(_CHOICES[name])}")
        return text
    kind, least, most = _RANGES[name]
    try:
        if least <= kind(text) <= most:
            return kind(text)
    except ValueError:
        pass
    raise BadOption(f"{name}={raw_value} is not a {'whole ' if kind is int else ''}number from {least} to {most}")
