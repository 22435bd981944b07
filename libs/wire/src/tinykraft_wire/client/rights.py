"""Checks in advance that a Kafka cluster accepts a client's login and grants the ACLs that it needs (KIP-430).

The check needs no permission on the cluster resource. A right that the broker does not report, e.g. for a topic that does not
exist, counts as granted.
"""

from collections.abc import Collection, Iterator
from contextlib import closing, suppress
from typing import NamedTuple

from tinykraft_wire.client.blocking import BlockingConnection
from tinykraft_wire.client.exchange import ConnectionFailed, LoginFailed, RequestFailed, RequestUnsupported
from tinykraft_wire.client.security import ClientSecurity
from tinykraft_wire.protocol.acls import AclOperation, ResourceType, bits
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse

TIMEOUT_S = 5.0
CLIENT_ID = "rights"
# The last version of FindCoordinator that names one group in `key`; later versions take a list.
FIND_COORDINATOR_VERSION = 3
# The last version that reports the authorized operations on a group that does not exist.
DESCRIBE_GROUPS_VERSION = 5
_ALL = -1  # a bit field in which every operation is granted


class Right(NamedTuple):
    """An operation on a resource."""

    operation: AclOperation
    resource_type: ResourceType
    name: str

    def __str__(self) -> str:
        return f"{self.operation.name} on the {self.resource_type.name.lower()} {self.name}"


def missing_rights(bootstrap_servers: str, security: ClientSecurity, needed: Collection[Right]) -> list[Right]:
    """Return those of the `needed` rights on topics and groups that the cluster does not grant.

    Raises LoginFailed if a password or certificate is refused, and ConnectionFailed if no broker responds.
    """
    failures = []
    for server in bootstrap_servers.split(","):
        host, _, port = server.strip().rpartition("://")[2].rpartition(":")
        try:
            with _connect(host.strip("[]"), int(port), security) as connection:
                granted = dict(_granted(connection, security, needed))
        except LoginFailed as error:
            raise LoginFailed(f"cannot log in at {host}:{port}: {error}") from None
        except (OSError, ValueError, RequestFailed) as error:
            failures.append(f"{server.strip()}: {error}")
        else:  # a right is missing if the bit of its operation is not set
            return [right for right in needed if not granted.get((right.resource_type, right.name), _ALL) & bits(right.operation)]
    raise ConnectionFailed(f"no broker answers with security.protocol={security.protocol} ({'; '.join(failures)})")


def _connect(host: str, port: int, security: ClientSecurity) -> "closing[BlockingConnection]":
    return closing(BlockingConnection(host, port, CLIENT_ID, TIMEOUT_S, security))


def _granted(
    connection: BlockingConnection, security: ClientSecurity, needed: Collection[Right]
) -> Iterator[tuple[tuple[ResourceType, str], int]]:
    """Yield each needed resource with the bit field of its authorized operations."""
    names = sorted({right.name for right in needed if right.resource_type == ResourceType.TOPIC})
    topics = [MetadataRequestTopic(name=name) for name in names]
    request = MetadataRequest(topics=topics, allow_auto_topic_creation=False, include_topic_authorized_operations=True)
    with suppress(RequestUnsupported):  # brokers before Kafka 2.3 report no operations, so all count as granted
        for topic in connection.ask(request, MetadataResponse).topics:
            yield (ResourceType.TOPIC, topic.name or ""), _operations(topic.error_code, topic.topic_authorized_operations)
        for group in sorted({right.name for right in needed if right.resource_type == ResourceType.GROUP}):
            yield (ResourceType.GROUP, group), _group_operations(connection, security, group)


def _group_operations(connection: BlockingConnection, security: ClientSecurity, group: str) -> int:
    """Ask a group's coordinator for the authorized operations. If it cannot be found or reached, all count as granted."""
    lookup = connection.ask(FindCoordinatorRequest(key=group), FindCoordinatorResponse, version_max=FIND_COORDINATOR_VERSION)
    if lookup.error_code != ErrorCode.NONE:
        return _operations(lookup.error_code, _ALL)
    request = DescribeGroupsRequest(groups=[group], include_authorized_operations=True)
    with suppress(OSError, ConnectionFailed), _connect(lookup.host, lookup.port, security) as coordinator:
        for description in coordinator.ask(request, DescribeGroupsResponse, version_max=DESCRIBE_GROUPS_VERSION).groups:
            return _operations(description.error_code, description.authorized_operations)
    return _ALL


def _operations(error_code: int, reported: int) -> int:
    """Return the granted operations: none after an authorization error, and all if the response does not tell."""
    if error_code in (ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.GROUP_AUTHORIZATION_FAILED):
        return 0
    # Without an error, at least DESCRIBE is granted. So a bit field that is not positive only means that nothing was reported.
    return reported if error_code == ErrorCode.NONE and reported > 0 else _ALL
