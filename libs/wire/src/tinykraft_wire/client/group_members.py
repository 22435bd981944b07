"""Asks who is in a consumer group. A worker cannot use librdkafka for that, which may crash if the coordinator is unreachable."""

from contextlib import closing, suppress

from tinykraft_wire.client.blocking import BlockingConnection
from tinykraft_wire.client.exchange import RequestFailed, RequestUnsupported
from tinykraft_wire.client.offers import address_of
from tinykraft_wire.client.rights import FIND_COORDINATOR_VERSION
from tinykraft_wire.client.security import ClientSecurity
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse
from tinykraft_wire.protocol.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse

CLIENT_ID = "group-members"


def client_ids(bootstrap_servers: str, security: ClientSecurity, group: str, timeout_s: float) -> list[str]:
    """Return the client ids of a group's members. The list is also empty if no broker tells them within `timeout_s` each."""
    for server in bootstrap_servers.replace(",", " ").split():
        with suppress(OSError, ValueError, OverflowError, RequestFailed):
            with closing(BlockingConnection(*address_of(server), CLIENT_ID, timeout_s, security)) as connection:
                request = FindCoordinatorRequest(key=group)
                lookup = connection.ask(request, FindCoordinatorResponse, version_max=FIND_COORDINATOR_VERSION)
            if lookup.error_code != ErrorCode.NONE:
                return []
            with closing(BlockingConnection(lookup.host, lookup.port, CLIENT_ID, timeout_s, security)) as coordinator:
                return _describe(coordinator, group)
    return []


def _describe(coordinator: BlockingConnection, group: str) -> list[str]:
    """Each group protocol has its own request, which finds no members in a group of the other one."""
    classic = coordinator.ask(DescribeGroupsRequest(groups=[group]), DescribeGroupsResponse)
    found = [member.client_id for description in classic.groups for member in description.members]
    with suppress(RequestUnsupported):  # Brokers before Kafka 3.7 know only the classic protocol.
        modern = coordinator.ask(ConsumerGroupDescribeRequest(group_ids=[group]), ConsumerGroupDescribeResponse)
        found += [member.client_id for description in modern.groups for member in description.members]
    return found
