"""Describes a share group (KIP-932), and reads, alters and deletes its start offsets at its coordinator.

Its members read the same partitions, like a queue. The group is done with all records below a partition's start offset.
"""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from tinykraft_wire.protocol.messages import alter_share_group_offsets as alter
from tinykraft_wire.protocol.messages import delete_share_group_offsets as delete
from tinykraft_wire.protocol.messages import describe_share_group_offsets as describe
from tinykraft_wire.protocol.messages.share_group_describe import ShareGroupDescribeRequest, ShareGroupDescribeResponse

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.group_offsets import with_coordinator_retries
from tinykraft.cli.client.groups import Group, GroupMember
from tinykraft.cli.client.offsets import TopicPartition
from tinykraft.cli.failures import check


class ShareOffset(NamedTuple):
    """A share group's position in one partition. Each field is -1 if it is unknown."""

    leader_epoch: int
    start_offset: int
    lag: int


def describe_share_group(cluster: Cluster, group_id: str) -> Group:
    """Raises KafkaError(GROUP_ID_NOT_FOUND) if there is no share group with this id."""

    def ask() -> Group:
        request = ShareGroupDescribeRequest(group_ids=[group_id])
        found = cluster.coordinator(group_id).ask(request, ShareGroupDescribeResponse).groups[0]
        check(found.error_code, f"group '{group_id}'", found.error_message)
        members = []
        for member in found.members:
            partitions = [(topic.topic_name, index) for topic in member.assignment.topic_partitions for index in topic.partitions]
            members.append(
                GroupMember(member.member_id, "", member.client_id, member.client_host, partitions, member.member_epoch)
            )
        node = cluster.coordinator_node(group_id)
        return Group(group_id, found.group_state, found.assignor_name, node, members, found.group_epoch, found.assignment_epoch)

    return with_coordinator_retries(cluster, group_id, ask)


def share_offsets(cluster: Cluster, group_id: str) -> dict[TopicPartition, ShareOffset]:
    """Return the offsets of all partitions that the group has state for. Raises KafkaError if one cannot be read."""
    asked = describe.DescribeShareGroupOffsetsRequestGroup(group_id=group_id, topics=None)  # None means all topics.

    def ask() -> dict[TopicPartition, ShareOffset]:
        request = describe.DescribeShareGroupOffsetsRequest(groups=[asked])
        found = cluster.coordinator(group_id).ask(request, describe.DescribeShareGroupOffsetsResponse).groups[0]
        check(found.error_code, f"group '{group_id}'", found.error_message)
        offsets = {}
        for topic in found.topics:
            for result in topic.partitions:
                check(result.error_code, f"group '{group_id}', {topic.topic_name}-{result.partition_index}", result.error_message)
                offsets[topic.topic_name, result.partition_index] = ShareOffset(
                    result.leader_epoch, result.start_offset, result.lag
                )
        return offsets

    return with_coordinator_retries(cluster, group_id, ask)


def alter_offsets(cluster: Cluster, group_id: str, offsets: Mapping[TopicPartition, int]) -> None:
    """Set the group's start offsets. Raises KafkaError, which names the rejected partition."""
    topics: dict[str, alter.AlterShareGroupOffsetsRequestTopic] = {}
    for (name, index), offset in sorted(offsets.items()):
        partitions = topics.setdefault(name, alter.AlterShareGroupOffsetsRequestTopic(topic_name=name)).partitions
        partitions.append(alter.AlterShareGroupOffsetsRequestPartition(partition_index=index, start_offset=offset))
    request = alter.AlterShareGroupOffsetsRequest(group_id=group_id, topics=list(topics.values()))

    def ask() -> None:
        response = cluster.coordinator(group_id).ask(request, alter.AlterShareGroupOffsetsResponse)
        check(response.error_code, f"group '{group_id}'", response.error_message)
        for topic in response.responses:
            for result in topic.partitions:
                check(result.error_code, f"group '{group_id}', {topic.topic_name}-{result.partition_index}", result.error_message)

    with_coordinator_retries(cluster, group_id, ask)


def delete_offsets(cluster: Cluster, group_id: str, names: Iterable[str]) -> list[delete.DeleteShareGroupOffsetsResponseTopic]:
    """Delete the group's offsets for these topics, and return the result for each."""
    topics = [delete.DeleteShareGroupOffsetsRequestTopic(topic_name=name) for name in dict.fromkeys(names)]
    request = delete.DeleteShareGroupOffsetsRequest(group_id=group_id, topics=topics)

    def ask() -> list[delete.DeleteShareGroupOffsetsResponseTopic]:
        response = cluster.coordinator(group_id).ask(request, delete.DeleteShareGroupOffsetsResponse)
        check(response.error_code, f"group '{group_id}'", response.error_message)
        return response.responses

    return with_coordinator_retries(cluster, group_id, ask)
