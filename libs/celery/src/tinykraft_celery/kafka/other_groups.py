"""Finds the groups that read a queue's topic besides its own share group, such as an audit, and how far they have come."""

from collections.abc import Iterator
from typing import NamedTuple

from tinykraft_wire.protocol.acls import AclOperation, bits
from tinykraft_wire.protocol.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse
from tinykraft_wire.protocol.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsResponse,
)
from tinykraft_wire.protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from tinykraft_wire.protocol.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
    OffsetFetchResponse,
)

from tinykraft_celery.cluster import Cluster, Placement
from tinykraft_celery.errors import Refused, check
from tinykraft_celery.options import Address

GROUPS_PER_REQUEST = 100


class GroupOffset(NamedTuple):
    """The first offset of a partition that a group has not finished."""

    offset: int
    partition: int
    group: str


class OtherGroups:
    """Asks every broker for the offsets of its groups in one topic. The constructor raises Unavailable if one does not respond.

    `are_all_known` is False if ACLs may hide a group or its offsets from this user.
    """

    def __init__(self, cluster: Cluster, placement: Placement) -> None:
        self._cluster, self._placement = cluster, placement
        description = cluster.ask_any(DescribeClusterRequest(include_cluster_authorized_operations=True), DescribeClusterResponse)
        check(description.error_code, "Describe", "the cluster", description.error_message)
        # Without this permission, a broker leaves groups out of its list, and does not say so.
        self.are_all_known = bool(description.cluster_authorized_operations & bits(AclOperation.DESCRIBE))
        self.offsets = [found for broker in description.brokers for found in self._offsets_at((broker.host, broker.port))]

    def _offsets_at(self, broker: Address) -> Iterator[GroupOffset]:
        listing = self._cluster.ask(broker, ListGroupsRequest(), ListGroupsResponse)
        check(listing.error_code, "Describe", "the groups")
        others = [group for group in listing.groups if group.group_id != self._placement.name]
        for first in range(0, len(others), GROUPS_PER_REQUEST):
            groups = others[first : first + GROUPS_PER_REQUEST]
            if share_groups := [group.group_id for group in groups if group.group_type.lower() == "share"]:
                yield from self._start_offsets(broker, share_groups)
            if consumer_groups := [group.group_id for group in groups if group.group_type.lower() != "share"]:
                yield from self._committed_offsets(broker, consumer_groups)

    def _start_offsets(self, broker: Address, groups: list[str]) -> Iterator[GroupOffset]:
        # A request without topics returns only those that the group reads, also before it has a start offset there.
        asked = [DescribeShareGroupOffsetsRequestGroup(group_id=group, topics=None) for group in groups]
        response = self._cluster.ask(broker, DescribeShareGroupOffsetsRequest(groups=asked), DescribeShareGroupOffsetsResponse)
        for group in response.groups:
            self._check(group.error_code, group.group_id)
            states = [state for topic in group.topics if topic.topic_name == self._placement.name for state in topic.partitions]
            for state in states:
                self._check(state.error_code, group.group_id)
                yield GroupOffset(max(0, state.start_offset), state.partition_index, group.group_id)

    def _committed_offsets(self, broker: Address, groups: list[str]) -> Iterator[GroupOffset]:
        partitions = list(range(len(self._placement.leaders)))
        topics = [OffsetFetchRequestTopics(name=self._placement.name, topic_id=self._placement.id, partition_indexes=partitions)]
        request = OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=group, topics=topics) for group in groups])
        for group in self._cluster.ask(broker, request, OffsetFetchResponse).groups:
            self._check(group.error_code, group.group_id)
            commits = [commit for topic in group.topics for commit in topic.partitions]
            for commit in commits:
                self._check(commit.error_code, group.group_id)
            if any(commit.committed_offset >= 0 for commit in commits):
                yield from (
                    GroupOffset(max(0, commit.committed_offset), commit.partition_index, group.group_id) for commit in commits
                )

    def _check(self, code: int, group: str) -> None:
        try:
            check(code, "Describe", f"group {group}")
        except Refused:
            self.are_all_known = False
