"""Tests how the TxnOffsetCommit handler verifies the transaction. `group/testdata/transactions*.txt` covers the group's side.

Before it stores offsets, the group coordinator asks the transaction coordinator whether its partition is part of the transaction
(KIP-890). Tests replace that call, `verifier.verify`, whose last positional argument is the partitions and whose result is a
`Verdict` for each. A guard is a token taken before the check, which a transaction marker invalidates.
"""

from typing import Any

import pytest
from tinykraft.coordinator.runtime import partition_of
from tinykraft.log.transactions import TxnMarker
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS
from tinykraft.server.producing.verifier import Verdict
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics
from tinykraft_wire.protocol.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
)

from ..world import Node, codes

PRODUCER = 7


def started(**settings: str) -> Node:
    """Return a node with the topic t and the offsets topic."""
    node = Node(**settings)
    node.topic("t")
    node.services.groups.ensure_topic()
    node.pass_time(1000)
    return node


def request(*indexes: int, group: str = "g", producer_id: int = PRODUCER, epoch: int = 0) -> TxnOffsetCommitRequest:
    partitions = [TxnOffsetCommitRequestPartition(partition_index=index, committed_offset=5) for index in indexes or (0,)]
    topics = [TxnOffsetCommitRequestTopic(name="t", partitions=partitions)]
    return TxnOffsetCommitRequest(
        transactional_id="x", group_id=group, producer_id=producer_id, producer_epoch=epoch, topics=topics
    )


def errors(response: Any) -> list[str]:
    (topic,) = response.topics
    return codes(topic.partitions)


def stable(node: Node, *groups: str) -> list[str]:
    """Fetch each group's offset with `require_stable`, and return the error names. NONE means that no commit is pending."""
    topics = [OffsetFetchRequestTopics(name="t", partition_indexes=[0])]
    asked = [OffsetFetchRequestGroup(group_id=group, topics=topics) for group in groups]
    response = node.ask(OffsetFetchRequest(groups=asked, require_stable=True), 9)
    return codes([group.topics[0].partitions[0] for group in response.groups])


def test_without_verification_the_log_still_checks_the_producer() -> None:
    node = started(transaction_partition_verification_enable="false")
    assert errors(node.ask(request(0, 1, epoch=3), 4)) == ["NONE", "UNKNOWN_TOPIC_OR_PARTITION"]
    assert stable(node, "other", "g") == ["NONE", "UNSTABLE_OFFSET_COMMIT"]
    assert errors(node.ask(request(epoch=2), 4)) == ["INVALID_PRODUCER_EPOCH"]
    assert errors(node.ask(request(producer_id=-2), 4)) == ["INVALID_PRODUCER_ID_MAPPING"]


def test_invalid_commit_is_rejected_before_verification() -> None:
    node = Node()
    node.topic("t")
    assert errors(node.ask(request(1))) == ["UNKNOWN_TOPIC_OR_PARTITION"]
    assert errors(node.ask(request(group=""))) == ["INVALID_GROUP_ID"]
    assert errors(node.ask(request())) == ["COORDINATOR_NOT_AVAILABLE"]


@pytest.mark.parametrize(
    ("verdict", "version", "expected"),
    [
        ("NETWORK_EXCEPTION", 1, "COORDINATOR_NOT_AVAILABLE"),
        ("NETWORK_EXCEPTION", 2, "COORDINATOR_LOAD_IN_PROGRESS"),
        ("TRANSACTION_ABORTABLE", 3, "INVALID_TXN_STATE"),
        ("TRANSACTION_ABORTABLE", 4, "TRANSACTION_ABORTABLE"),
        ("NOT_LEADER_OR_FOLLOWER", 5, "NOT_COORDINATOR"),
        ("CONCURRENT_TRANSACTIONS", 5, "CONCURRENT_TRANSACTIONS"),
    ],
)
def test_verification_error_is_translated_for_the_version(
    monkeypatch: pytest.MonkeyPatch, verdict: str, version: int, expected: str
) -> None:
    node = started()

    def verify(*arguments: Any, add: bool, on_done: Any) -> None:
        assert add == (version == 5)
        on_done(dict.fromkeys(arguments[-1], Verdict(ErrorCode[verdict])))

    monkeypatch.setattr(node.services.verifier, "verify", verify)
    assert errors(node.ask(request(), version)) == [expected]
    assert stable(node, "g") == ["NONE"]


def test_marker_during_verification_rejects_the_commit(monkeypatch: pytest.MonkeyPatch) -> None:
    node = started()
    replicas = node.services.replicas
    partition = node.partition(CONSUMER_OFFSETS, partition_of("g", node.config.offsets_topic_num_partitions))

    def verify(*arguments: Any, add: bool, on_done: Any) -> None:
        guard = replicas.start_verification(partition, PRODUCER, 0, -1, supports_epoch_bump=add)
        replicas.append_marker(partition, TxnMarker(PRODUCER, 0, 0, committed=False))
        on_done({partition: Verdict(ErrorCode.NONE, guard)})

    monkeypatch.setattr(node.services.verifier, "verify", verify)
    assert errors(node.ask(request(), 4)) == ["INVALID_TXN_STATE"]
    assert stable(node, "g") == ["NONE"]
