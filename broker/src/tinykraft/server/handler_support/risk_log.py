"""Logs warnings when an offset reset or DeleteRecords puts a consumer group at risk, such as of skipping unread records.

`controller.risks` judges the operations. These two never reach the controller, so their handlers call this module.
"""

from collections.abc import Iterable, Iterator, Mapping

from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.messages.offset_commit import OffsetCommitRequest

from tinykraft.controller import risks
from tinykraft.controller.risk_log import log
from tinykraft.controller.risks import Risk, TopicPartition
from tinykraft.group.classic_group import ClassicGroup
from tinykraft.server.services import BrokerServices, RequestContext


def warn_once(found: Iterable[Risk], context: RequestContext, broker: BrokerServices) -> None:
    """Log each risk once for each host, since an application may send such requests all the time."""
    for line in risks.lines(found):
        if broker.missing.is_first_report(context.client_host, line):
            log.warning("%s", line)


def of_commit(request: OffsetCommitRequest, broker: BrokerServices) -> list[Risk]:
    """Return the risks of an offset commit that is a reset: it names no member, and its group has had members.

    A consumer that assigns partitions to itself sends the same request, but its group has no protocol.
    """
    if request.generation_id_or_member_epoch >= 0:  # A member of the group commits.
        return []
    try:
        shard = broker.groups.runtime.find(request.group_id).shard
    except KafkaError:  # This broker is not the group's coordinator, or is still loading.
        return []
    group = shard.groups.get(request.group_id)
    if group is None or (isinstance(group, ClassicGroup) and group.protocol_type is None):
        return []
    after = {(topic.name, item.partition_index): item.committed_offset for topic in request.topics for item in topic.partitions}
    stored = shard.offsets.get(request.group_id, {})
    return list(risks.of_offset_reset(request.group_id, {key: stored[key].offset for key in after if key in stored}, after))


def of_deleted_records(starts: Mapping[TopicPartition, int], broker: BrokerServices) -> Iterator[Risk]:
    """Compare new start offsets with the offsets of the groups that this broker coordinates. It knows no others."""
    for coordinator in broker.groups.runtime.all_machines():  # One for each partition of `__consumer_offsets` that is led here.
        for group, stored in coordinator.shard.offsets.items():
            if common := stored.keys() & starts.keys():
                yield from risks.of_deleted_records(group, {key: stored[key].offset for key in common}, starts)
