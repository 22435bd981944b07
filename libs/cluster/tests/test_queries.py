"""Tests the queries of a Kafka cluster snapshot against a fake connection, with contradictory responses and retriable errors."""

import asyncio
from typing import Any

import pytest
from tinykraft_cluster import merging, queries
from tinykraft_cluster.cache import IdentityCache
from tinykraft_cluster.progress import Cause, assess
from tinykraft_cluster.record_times import record_times
from tinykraft_cluster.values import SHARE, Group, Partition
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.messages.describe_groups import DescribedGroup, DescribeGroupsResponse
from tinykraft_wire.protocol.messages.fetch import FetchableTopicResponse, FetchResponse, PartitionData
from tinykraft_wire.protocol.messages.list_groups import ListedGroup, ListGroupsResponse
from tinykraft_wire.protocol.messages.offset_fetch import (
    OffsetFetchResponse,
    OffsetFetchResponseGroup,
    OffsetFetchResponsePartitions,
    OffsetFetchResponseTopics,
)

PARTITION = "orders", 0


class FakeConnection:
    """A connection that returns canned responses, chosen by their type."""

    def __init__(self, *responses: Response) -> None:
        self.cache = IdentityCache()  # The queries expect a connection to have this cache of results.
        self._answers = {type(response): response for response in responses}

    async def ask(self, request: Request, response: type[Response], *, version_max: int | None = None) -> Response:
        return self._answers[response]


def test_group_state_comes_from_the_description_if_the_list_is_older() -> None:
    """The group starts to rebalance after it was listed."""
    connection: Any = FakeConnection(
        ListGroupsResponse(groups=[ListedGroup(group_id="readers", protocol_type="consumer", group_state="Stable")]),
        OffsetFetchResponse(groups=[OffsetFetchResponseGroup(group_id="readers")]),
        DescribeGroupsResponse(groups=[DescribedGroup(group_id="readers", group_state="PreparingRebalance")]),
    )
    _, (group,) = asyncio.run(queries.groups(connection))
    assert group.state == "PreparingRebalance"


@pytest.mark.parametrize(
    ("description_error", "offset_error", "cause"),
    [
        (ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.NONE, Cause.TOPIC_MISSING),
        (ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.NONE, Cause.NO_RESPONSE),
        (ErrorCode.UNSUPPORTED_VERSION, ErrorCode.NONE, Cause.NO_RESPONSE),
        (ErrorCode.NONE, ErrorCode.TOPIC_AUTHORIZATION_FAILED, Cause.TOPIC_MISSING),
        (ErrorCode.NONE, ErrorCode.UNSTABLE_OFFSET_COMMIT, Cause.NO_RESPONSE),
        (ErrorCode.NONE, ErrorCode.NONE, None),
    ],
)
def test_group_is_healthy_only_if_no_part_of_it_has_an_error(description_error: int, offset_error: int, cause: Cause) -> None:
    offsets = [
        OffsetFetchResponsePartitions(partition_index=0, committed_offset=5),
        OffsetFetchResponsePartitions(partition_index=1, committed_offset=-1, error_code=offset_error),
    ]
    topic = OffsetFetchResponseTopics(name="orders", partitions=offsets)
    connection: Any = FakeConnection(
        ListGroupsResponse(groups=[ListedGroup(group_id="readers", protocol_type="consumer", group_state="Stable")]),
        OffsetFetchResponse(groups=[OffsetFetchResponseGroup(group_id="readers", topics=[topic])]),
        DescribeGroupsResponse(groups=[DescribedGroup(group_id="readers", group_state="Stable", error_code=description_error)]),
    )
    report = merging.Report(1, {}, {}, *asyncio.run(queries.groups(connection)))
    partitions = {PARTITION: Partition(*PARTITION, 1, 0, (1,), (1,), log_end=5)}
    progress = assess(merging.with_groups(partitions, {}, report)["readers"], [])
    assert (progress.cause, progress.is_in_trouble) == (cause, cause is not None)


def test_share_group_whose_offsets_were_not_given_is_in_trouble() -> None:
    group = merging.with_share_offsets(Group("workers", "Empty", 1, type=SHARE), {}, {})
    assert assess(group, []).cause == Cause.NO_RESPONSE


def test_record_times_omits_a_partition_with_an_error_and_gives_none_for_an_unreadable_record() -> None:
    """`record_times` fetches the timestamp of the record at each (partition, offset), from which a lag in seconds is computed."""

    def read(**response: Any) -> dict[Any, int | None]:
        topic = FetchableTopicResponse(topic="orders", partitions=[PartitionData(partition_index=0, **response)])
        connection: Any = FakeConnection(FetchResponse(responses=[topic]))
        return asyncio.run(record_times(connection, [(PARTITION, 5)]))

    assert read(error_code=ErrorCode.NOT_LEADER_OR_FOLLOWER) == {}
    assert read(records=b"") == {(PARTITION, 5): None}
