"""Checks whether a Kafka cluster supports consumer groups of KIP-848 or share groups, for clients that cannot find out.

With `group.protocol=consumer`, librdkafka waits forever and without an error at a broker that lacks the API.
"""

import queue
import threading
import time
from collections.abc import Callable
from contextlib import closing

from tinykraft_wire.client.blocking import BlockingConnection
from tinykraft_wire.client.exchange import RequestFailed
from tinykraft_wire.client.security import ClientSecurity
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse

CLIENT_ID = "offers"
DEFAULT_PORT = "9092"
FEATURE = "group.version"
# Version 0 was the early access of Kafka 3.7 to 3.9, which librdkafka does not speak.
HEARTBEAT_VERSION = 1
SHARE_FEATURE = "share.version"
# The ShareFetch version of Kafka 4.2, with which a consumer can renew its lock on a record.
SHARE_FETCH_VERSION = 2
_REQUEST = ApiVersionsRequest(client_software_name="tinykraft-wire", client_software_version="0")
Condition = Callable[[ApiVersionsResponse], bool | None]


def offers_consumer_groups(bootstrap_servers: str, security: ClientSecurity, timeout_s: float) -> bool | None:
    """Return whether the cluster offers consumer groups of KIP-848, according to the first broker that responds.

    Return None if no broker responds within `timeout_s`, or none accepts this client's login.
    """
    return _first_result(has_consumer_groups, bootstrap_servers, security, timeout_s)


def offers_share_groups(bootstrap_servers: str, security: ClientSecurity, timeout_s: float) -> bool | None:
    """Return whether the cluster offers share groups (KIP-932), or None if no broker can tell within `timeout_s`."""
    return _first_result(has_share_groups, bootstrap_servers, security, timeout_s)


def _first_result(has: Condition, bootstrap_servers: str, security: ClientSecurity, timeout_s: float) -> bool | None:
    """Query all bootstrap servers concurrently, so that a hanging one causes no delay, and return the first result."""
    servers = bootstrap_servers.replace(",", " ").split()
    results: queue.SimpleQueue[bool | None] = queue.SimpleQueue()
    for server in servers:
        threading.Thread(target=lambda at: results.put(_ask(has, at, security, timeout_s)), args=(server,), daemon=True).start()
    deadline = time.monotonic() + timeout_s
    for _ in servers:
        try:
            result = results.get(timeout=max(0.0, deadline - time.monotonic()))
        except queue.Empty:
            break
        if result is not None:
            return result
    return None


def has_consumer_groups(versions: ApiVersionsResponse) -> bool:
    return _has(versions, ApiKey.CONSUMER_GROUP_HEARTBEAT, HEARTBEAT_VERSION, FEATURE)


def has_share_groups(versions: ApiVersionsResponse) -> bool | None:
    """Return whether an ApiVersions response offers share groups, or None if the broker does not know its feature levels yet."""
    if versions.finalized_features_epoch < 0 and any(supported.api_key == ApiKey.SHARE_FETCH for supported in versions.api_keys):
        return None
    return _has(versions, ApiKey.SHARE_FETCH, SHARE_FETCH_VERSION, SHARE_FEATURE)


def _has(versions: ApiVersionsResponse, api: int, version: int, feature: str) -> bool:
    """Return whether the broker has the API in this version, and the cluster has enabled the feature."""
    apis = {supported.api_key: supported.max_version for supported in versions.api_keys}
    levels = {finalized.name: finalized.max_version_level for finalized in versions.finalized_features}
    return apis.get(api, -1) >= version and levels.get(feature, 0) >= 1


def address_of(server: str) -> tuple[str, int]:
    """Return the host and the port of one bootstrap server. Raises ValueError if the port is not a number."""
    address = server.rpartition("://")[2]
    # Add the default port if there is none. The colons inside an IPv6 address in brackets do not count.
    host, _, port = (address if ":" in address.rpartition("]")[2] else f"{address}:{DEFAULT_PORT}").rpartition(":")
    return host.strip("[]"), int(port)


def _ask(has: Condition, server: str, security: ClientSecurity, timeout_s: float) -> bool | None:
    try:
        with closing(BlockingConnection(*address_of(server), CLIENT_ID, timeout_s, security)) as connection:
            return has(connection.ask(_REQUEST, ApiVersionsResponse))
    except (OSError, ValueError, OverflowError, RequestFailed):
        return None
