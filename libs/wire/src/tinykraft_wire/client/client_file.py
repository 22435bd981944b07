"""Reads one properties file for all librdkafka clients of an application that must neither lose nor skip a record.

The file may use Java's property names or librdkafka's. Values that would break those guarantees (`RESERVED`) are refused, and
settings that only Java's clients have are dropped. No error message includes a secret.
"""

import os
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any

from tinykraft_wire.client.properties import QUOTES, advice_on_quotes
from tinykraft_wire.client.security import ClientSecurity, SecurityError, for_librdkafka, is_security_setting, read_properties

_LOST = "acknowledged records could be lost, repeated or reordered"
_SKIPPED = "records could be skipped"
_SHARED = "each client needs a value of its own"
# For each reserved setting, the values that are allowed, and the harm that any other value would do.
RESERVED: dict[str, tuple[tuple[str, ...], str]] = {
    "acks": (("all", "-1"), _LOST),
    "request.required.acks": (("all", "-1"), _LOST),
    "enable.idempotence": (("true",), _LOST),
    "delivery.report.only.error": (("false",), "no record would count as sent"),
    "partitioner": (("murmur2_random",), "the records of one key would go to two partitions"),
    "partitioner.class": ((), "the records of one key would go to two partitions"),
    "enable.auto.commit": (("false",), _SKIPPED),
    "auto.offset.reset": (("earliest", "smallest", "beginning"), _SKIPPED),
    "isolation.level": (("read_committed",), "aborted records would take effect"),
    "enable.partition.eof": (("true",), "consumers would not learn that they have read everything"),
    "partition.assignment.strategy": (
        ("cooperative-sticky", "org.apache.kafka.clients.consumer.cooperativestickyassignor"),
        "the consumers take partitions one by one",
    ),
    "group.id": ((), _SHARED),
    "group.instance.id": ((), _SHARED),
    "transactional.id": ((), _SHARED),
}
# Java's names and older aliases, with the librdkafka name for each.
_FROM_JAVA = {
    "max.request.size": "message.max.bytes",
    "fetch.max.wait.ms": "fetch.wait.max.ms",
    "send.buffer.bytes": "socket.send.buffer.bytes",
    "receive.buffer.bytes": "socket.receive.buffer.bytes",
    "metadata.broker.list": "bootstrap.servers",
}
# Prefixes of the settings that only Java's clients have.
_ONLY_JAVA = (
    *("key.serializer", "key.deserializer", "value.serializer", "value.deserializer", "interceptor.classes"),
    *("schema.registry.", "basic.auth.", "bearer.auth.", "metric.reporters", "metrics.", "buffer.memory", "max.block.ms"),
    *("max.poll.records", "default.api.timeout.ms", "metadata.max.idle.ms", "exclude.internal.topics"),
    "socket.connection.setup.timeout.max.ms",
)
# Prefixes of the settings for only producers or only consumers. librdkafka warns if the other kind of client gets them.
_OF_PRODUCERS = (
    *("compression.", "linger.ms", "queue.buffering.", "batch.", "retries", "message.send.max.retries", "request.timeout.ms"),
    *("delivery.timeout.ms", "message.timeout.ms", "sticky.partitioning.", "transaction.timeout.ms", "enable.gapless."),
)
_OF_CONSUMERS = (
    *("session.timeout.ms", "heartbeat.interval.ms", "max.poll.interval.ms", "fetch.", "max.partition.fetch.bytes", "queued."),
    *("check.crcs", "auto.commit.interval.ms", "enable.auto.offset.store", "coordinator.query.interval.ms"),
    *("group.protocol", "group.remote.assignor"),
)
# A line that does not look like a setting's name may be a stray password, so errors must not quote it.
_NAME = re.compile(r"[a-z]+([._][a-z]+)+")  # two or more words, joined by dots or underscores
Client = Callable[[dict[str, Any]], Any]  # confluent-kafka's class `Producer` or `Consumer`


class ClientFileError(ValueError):
    """The file cannot be read or used. The message names the file, the setting and the remedy."""


@dataclass(frozen=True)
class ClientFile:
    """The contents of a client properties file. Create one with `read`; `ClientFile()` stands for an empty file.

    `properties` has the file's own names. `settings` has librdkafka's names, without `bootstrap.servers`.
    """

    path: str = ""
    properties: Mapping[str, str] = field(default_factory=dict, repr=False)
    settings: Mapping[str, str] = field(default_factory=dict, repr=False)
    bootstrap_servers: str = ""

    @classmethod
    def read(cls, path: str | os.PathLike[str]) -> "ClientFile":
        """Read and validate a file. A relative path in it is resolved against the file's directory, if it exists there.

        Raises ClientFileError if the file cannot be read or has an invalid setting.
        """
        file = Path(os.path.expanduser(path)).absolute()
        try:
            properties = {name: _resolve_path(name, value, file.parent) for name, value in read_properties(file).items()}
        except SecurityError as error:
            raise ClientFileError(str(error)) from None
        try:
            settings = _non_security_settings(properties) | (
                for_librdkafka(properties) if any(map(is_security_setting, properties)) else {}
            )
        except ValueError as error:
            raise _refusal(str(file), str(error), properties) from None
        servers = re.sub(r"\w+://|\s", "", settings.pop("bootstrap.servers", ""))  # without prefixes such as SSL://
        return cls(str(file), properties, settings, servers)

    @property
    def is_secured(self) -> bool:
        return self.settings.get("security.protocol", "PLAINTEXT") != "PLAINTEXT"

    @cached_property
    def security(self) -> ClientSecurity:
        """The security settings for this library's own connections.

        Raises ClientFileError if they are invalid, or name a SASL mechanism that only librdkafka has.
        """
        try:
            return ClientSecurity.of(self.properties)
        except SecurityError as error:
            raise _refusal(self.path, str(error), self.properties) from None

    def for_producer(self) -> dict[str, str]:
        """Return the settings for a producer or an admin client, without those that only consumers have."""
        return {name: value for name, value in self.settings.items() if not name.startswith(_OF_CONSUMERS)}

    def for_consumer(self) -> dict[str, str]:
        """Return the settings for a consumer, without those that only producers have."""
        return {name: value for name, value in self.settings.items() if not name.startswith(_OF_PRODUCERS)}

    def tuning(self) -> dict[str, str]:
        """The settings that are not about security."""
        return {name: value for name, value in self.settings.items() if not is_security_setting(name)}

    def try_out(self, producer: Client, consumer: Client) -> None:
        """Validate the settings by creating confluent-kafka's `Producer` and `Consumer`, which the caller passes in.

        It needs no broker. Raises ClientFileError if they refuse a setting.
        """
        if not self.settings:
            return
        quiet = {"log_level": 0}
        try:
            producer({"enable.idempotence": True, **self.for_producer(), **quiet})
            consumer({"group.id": "unused", **self.for_consumer(), **quiet}).close()
        except Exception as error:  # noqa: BLE001 - this library cannot import confluent-kafka's KafkaException
            reason = error.args[0].str() if hasattr(error.args[0], "str") else str(error)
            raise _refusal(self.path, f"librdkafka refuses it: {reason}", self.properties) from None


def _refusal(path: str, reason: str, properties: Mapping[str, str]) -> ClientFileError:
    """Quotes alone are no reason to refuse a file, since Java accepts them too. They are named as a likely cause."""
    advice = advice_on_quotes(properties)
    return ClientFileError(f"{path}: {reason}; {advice}" if advice else f"{path}: {reason}")


def _resolve_path(name: str, value: str, directory: Path) -> str:
    """Resolve a path against the file's directory, because an application's clients may have other working directories."""
    if not name.endswith((".location", ".keytab")) or not value.strip():
        return value
    path = directory / os.path.expanduser(value.strip())
    return str(path) if os.path.exists(path) else value.strip()


def _non_security_settings(properties: Mapping[str, str]) -> dict[str, str]:
    """Return the settings that are not about security, under librdkafka's names. Raises ValueError if one cannot be used.

    A reserved setting is checked and then left out, because the application sets it itself.
    """
    settings = {}
    for name, text in properties.items():
        value = text.strip()
        if name in RESERVED:
            allowed, harm = RESERVED[name]
            if value.lower() not in allowed:
                if value.lower().strip(QUOTES) in allowed:
                    raise ValueError(f"{name}={value} is not allowed, but {name}={value.strip(QUOTES)} is")
                remedy = f"remove it, or set it to {allowed[0]}" if allowed else "remove it"
                raise ValueError(f"{name}={value} is not allowed: {harm}; {remedy}")
        elif name == "allow.auto.create.topics" and value.lower() != "false":
            continue  # the file may turn automatic creation off, but not on against the application's choice
        elif not is_security_setting(name) and not name.startswith(_ONLY_JAVA):
            if not _NAME.fullmatch(name) and name not in ("retries", "debug"):  # the valid names that are a single word
                raise ValueError("a line is not of the form name=value; a line that is continued must end with \\")
            if name.endswith(".buffer.bytes") and value == "-1":
                value = "0"  # the operating system's default is -1 in Java, and 0 in librdkafka
            settings[_FROM_JAVA.get(name, name)] = value
    return settings
