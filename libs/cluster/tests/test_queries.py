"""Answers that contradict each other, or have an error that passes."""

import asyncio
from typing import Any

from tinykraft_cluster import queries
from tinykraft_cluster.cache import IdentityCache
from tinykraft_cluster.record_times import record_times
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.messages.describe_groups import DescribedGroup, DescribeGroupsResponse
from tinykraft_wire.protocol.messages.fetch import FetchableTopicResponse, FetchResponse, PartitionData
from tinykraft_wire.protocol.messages.list_groups import ListedGroup, ListGroupsResponse
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchResponse, OffsetFetchResponseGroup

PARTITION = "orders", 0


class FakeConnection:
    """A broker that gives these answers, each to its query."""

    def __init__(self, *responses: Response) -> None:
        self.cache = IdentityCache()
        self._answers = {type(one): one for one in responses}

    async def ask(self, request: Request, response: type[Response], *, version_max: int | None = None) -> Response:
        return self._answers[response]


def test_a_group_has_the_state_that_belongs_to_its_members() -> None:
    """It begins to rebalance after it was listed."""
    connection: Any = FakeConnection(
        ListGroupsResponse(groups=[ListedGroup(group_id="readers", protocol_type="consumer", group_state="Stable")]),
        OffsetFetchResponse(groups=[OffsetFetchResponseGroup(group_id="readers")]),
        DescribeGroupsResponse(groups=[DescribedGroup(group_id="readers", group_state="PreparingRebalance")]),
    )
    _, (group,) = asyncio.run(queries.groups(connection))
    assert group.state == "PreparingRebalance"


def test_an_error_that_passes_is_no_record_that_cannot_be_read() -> None:
    def read(**response: Any) -> dict[Any, int | None]:
        topic = FetchableTopicResponse(topic="orders", partitions=[PartitionData(partition_index=0, **response)])
        connection: Any = FakeConnection(FetchResponse(responses=[topic]))
        return asyncio.run(record_times(connection, [(PARTITION, 5)]))

    assert read(error_code=ErrorCode.NOT_LEADER_OR_FOLLOWER) == {}
    assert read(records=b"") == {(PARTITION, 5): None}
