"""A share group and its start offsets: reading and changing them, asked of its coordinator."""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from tinykraft_wire.protocol.messages import alter_share_group_offsets as alter
from tinykraft_wire.protocol.messages import delete_share_group_offsets as delete
from tinykraft_wire.protocol.messages import describe_share_group_offsets as describe
from tinykraft_wire.protocol.messages.share_group_describe import ShareGroupDescribeRequest, ShareGroupDescribeResponse

from tinykraft.cli.cluster import Cluster
from tinykraft.cli.failures import check
from tinykraft.cli.group_offsets import asking_coordinator
from tinykraft.cli.groups import Group, GroupMember
from tinykraft.cli.offsets import TopicPartition


class ShareOffset(NamedTuple):
    """Each is -1 when it is not known."""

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
        for one in found.members:
            partitions = [(topic.topic_name, index) for topic in one.assignment.topic_partitions for index in topic.partitions]
            members.append(GroupMember(one.member_id, "", one.client_id, one.client_host, partitions, one.member_epoch))
        node = cluster.coordinator_node(group_id)
        return Group(group_id, found.group_state, found.assignor_name, node, members, found.group_epoch, found.assignment_epoch)

    return asking_coordinator(cluster, group_id, ask)


def share_offsets(cluster: Cluster, group_id: str) -> dict[TopicPartition, ShareOffset]:
    """Every partition that the group has a state for. Raises KafkaError that names one that cannot be asked about."""
    asked = describe.DescribeShareGroupOffsetsRequestGroup(group_id=group_id, topics=None)

    def ask() -> dict[TopicPartition, ShareOffset]:
        request = describe.DescribeShareGroupOffsetsRequest(groups=[asked])
        found = cluster.coordinator(group_id).ask(request, describe.DescribeShareGroupOffsetsResponse).groups[0]
        check(found.error_code, f"group '{group_id}'", found.error_message)
        offsets = {}
        for topic in found.topics:
            for one in topic.partitions:
                check(one.error_code, f"group '{group_id}', {topic.topic_name}-{one.partition_index}", one.error_message)
                offsets[topic.topic_name, one.partition_index] = ShareOffset(one.leader_epoch, one.start_offset, one.lag)
        return offsets

    return asking_coordinator(cluster, group_id, ask)


def alter_offsets(cluster: Cluster, group_id: str, offsets: Mapping[TopicPartition, int]) -> None:
    """Raises KafkaError that names the partition that was refused."""
    topics: dict[str, alter.AlterShareGroupOffsetsRequestTopic] = {}
    for (name, index), offset in sorted(offsets.items()):
        partitions = topics.setdefault(name, alter.AlterShareGroupOffsetsRequestTopic(topic_name=name)).partitions
        partitions.append(alter.AlterShareGroupOffsetsRequestPartition(partition_index=index, start_offset=offset))
    request = alter.AlterShareGroupOffsetsRequest(group_id=group_id, topics=list(topics.values()))

    def ask() -> None:
        response = cluster.coordinator(group_id).ask(request, alter.AlterShareGroupOffsetsResponse)
        check(response.error_code, f"group '{group_id}'", response.error_message)
        for topic in response.responses:
            for one in topic.partitions:
                check(one.error_code, f"group '{group_id}', {topic.topic_name}-{one.partition_index}", one.error_message)

    asking_coordinator(cluster, group_id, ask)


def delete_offsets(cluster: Cluster, group_id: str, names: Iterable[str]) -> list[delete.DeleteShareGroupOffsetsResponseTopic]:
    """The outcome for each topic."""
    topics = [delete.DeleteShareGroupOffsetsRequestTopic(topic_name=name) for name in dict.fromkeys(names)]
    request = delete.DeleteShareGroupOffsetsRequest(group_id=group_id, topics=topics)

    def ask() -> list[delete.DeleteShareGroupOffsetsResponseTopic]:
        response = cluster.coordinator(group_id).ask(request, delete.DeleteShareGroupOffsetsResponse)
        check(response.error_code, f"group '{group_id}'", response.error_message)
        return response.responses

    return asking_coordinator(cluster, group_id, ask)
