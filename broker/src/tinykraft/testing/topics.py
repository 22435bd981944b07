"""Creates topics for tests: with a unique name, so that tests can share a broker, or with the name that an application needs."""

import contextlib
import secrets
from collections.abc import Mapping

from tinykraft_wire.client.security import PLAINTEXT, ClientSecurity
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.create_topics import (
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from tinykraft_wire.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse, DeleteTopicState

from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.cli.failures import check
from tinykraft.testing.settings import CLIENT_ID
from tinykraft.testing.waiting import wait_until

TIMEOUT_MS = 30_000
METADATA_WAIT_S, POLL_S = 5.0, 0.01
BY_DEFAULT = -1  # As a replication factor: use the broker's default.
# This many random bytes keep the topics apart when one test runs repeatedly on the same broker.
SUFFIX_BYTES = 4
# Replacing a topic is retried, because a running client may auto-create it between our deletion and our creation.
TRIES = 5


def create_topic(
    bootstrap_servers: str, prefix: str, partitions: int, settings: Mapping[str, object], security: ClientSecurity = PLAINTEXT
) -> str:
    """Create a topic named `prefix` plus a random suffix, with the default replication factor, and return its name.

    `settings` are topic configs, in which `_` may stand for `.`. Raises `tinykraft.cli.failures.Failure` if the broker refuses.
    """
    name = f"{prefix}-{secrets.token_hex(SUFFIX_BYTES)}"
    with Connections(bootstrap_servers, CLIENT_ID, security=security) as connections:
        _create(connections, name, partitions, settings)
    return name


def replace_topic(
    bootstrap_servers: str, name: str, partitions: int, settings: Mapping[str, object], security: ClientSecurity = PLAINTEXT
) -> None:
    """Like `create_topic`, but with exactly this name. An existing topic, which a client may have auto-created, is deleted."""
    with Connections(bootstrap_servers, CLIENT_ID, security=security) as connections:
        create_named(connections, name, partitions, settings, replace=True)


def create_named(
    connections: Connections,
    name: str,
    partitions: int,
    settings: Mapping[str, object],
    *,
    replicas: int = BY_DEFAULT,
    replace: bool = False,
) -> None:
    """Create a topic with exactly this name. Raises KafkaError if it exists, unless `replace` allows deleting it."""
    for tries_left in reversed(range(TRIES if replace else 1)):
        if replace:
            _delete(connections, name)
        if _create(connections, name, partitions, settings, replicas=replicas, may_exist=tries_left > 0):
            return


def delete_topic(bootstrap_servers: str, name: str, security: ClientSecurity = PLAINTEXT) -> None:
    """Delete a topic if it exists, together with the offsets that groups have committed for it."""
    with Connections(bootstrap_servers, CLIENT_ID, security=security) as connections:
        _delete(connections, name)


def _create(
    connections: Connections,
    name: str,
    partitions: int,
    settings: Mapping[str, object],
    *,
    replicas: int = BY_DEFAULT,
    may_exist: bool = False,
) -> bool:
    configs = [CreatableTopicConfig(name=key.replace("_", "."), value=str(value)) for key, value in settings.items()]
    topic = CreatableTopic(name=name, num_partitions=partitions, replication_factor=replicas, configs=configs)
    result = connections.any().ask(CreateTopicsRequest(topics=[topic], timeout_ms=TIMEOUT_MS), CreateTopicsResponse).topics[0]
    if may_exist and result.error_code == ErrorCode.TOPIC_ALREADY_EXISTS:
        return False
    check(result.error_code, f"cannot create topic '{name}'", result.error_message)

    def is_known() -> bool:
        found = connections.metadata([name]).topics[0]
        # A user can have the right to create a topic without the right to describe it.
        return found.topic_id == result.topic_id or found.error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED

    # The controller can respond before the broker has learned of the topic. A timeout is no error, because the topic exists, and
    # the test may have stopped the broker's metadata updates on purpose, for example with a full disk.
    with contextlib.suppress(TimeoutError):
        wait_until(is_known, f"the broker does not know topic '{name}'", METADATA_WAIT_S, POLL_S)
    return True


def _delete(connections: Connections, name: str) -> None:
    request = DeleteTopicsRequest(topics=[DeleteTopicState(name=name)], timeout_ms=TIMEOUT_MS)
    result = connections.any().ask(request, DeleteTopicsResponse).responses[0]
    if result.error_code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
        check(result.error_code, f"cannot delete topic '{name}'", result.error_message)
