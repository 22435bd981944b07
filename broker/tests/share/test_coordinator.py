"""Tests of a node's `ShareCoordinator`: the keys that it accepts, closing it, and its reaction to deleted topics.

The share coordinator stores the delivery state of each share partition (a topic partition as one share group consumes it).
`Stage` runs one on an in-memory log. Its `ask(api, key, **fields)` returns the state in the response or the name of the error,
`change` asserts that the request succeeds, and `run(ms)` lets time pass. `written` has a letter for each record in the log: S for
a snapshot, U for an update, T for a tombstone. `KEY`, the default key, is partition 0 of a topic in the group g.

FindCoordinator names a share partition by the text GROUP:TOPIC_ID:PARTITION, which `leader_of_text` maps to the coordinator's
broker id. `follow(before, after)` tells the coordinator of a metadata change.
"""

from dataclasses import replace
from unittest.mock import Mock
from uuid import UUID

import pytest
from tinykraft.share.state_shard import ShareStateShard
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from .stage import INITIALIZE, KEY, SUMMARIZE, Stage

TOPIC = str(KEY).split(":")[1]  # the topic id as text


@pytest.mark.parametrize("group_id", ["g", "with:colons"])
def test_a_key_in_find_coordinator_leads_to_the_coordinator_of_that_share_partition(group_id: str) -> None:
    coordinator, key = Stage().coordinator, KEY._replace(group_id=group_id, partition=12)
    coordinator.runtime.leader_of = {str(key): 3}.get
    assert coordinator.leader_of_text(f"{group_id}:{TOPIC}:012") == coordinator.leader_of(key) == 3


@pytest.mark.parametrize("text", ["g", f"g:{TOPIC}", f" :{TOPIC}:0", "g:topic:0", f"g:{TOPIC}:first"])
def test_malformed_key_is_rejected(text: str) -> None:
    with pytest.raises(KafkaError) as refusal:
        Stage().coordinator.leader_of_text(text)
    assert refusal.value.code is ErrorCode.INVALID_REQUEST
    assert refusal.value.message == "the key of a share partition is GROUP:TOPIC_ID:PARTITION"


def test_a_negative_partition_is_refused() -> None:
    with pytest.raises(KafkaError) as refusal:
        Stage().coordinator.run(SUMMARIZE, KEY._replace(partition=-1), Mock(), Mock())
    assert (refusal.value.code, refusal.value.message) == (ErrorCode.INVALID_REQUEST, "partition -1 is negative")


def test_a_closed_coordinator_serves_nobody_and_writes_nothing() -> None:
    stage = Stage(cold_partition_snapshot_interval_ms=1000)
    stage.change(INITIALIZE, state_epoch=1)
    stage.coordinator.close()
    stage.run(5000)
    assert (stage.ask(SUMMARIZE), stage.written) == ("NOT_COORDINATOR", "S")


def test_only_a_deleted_topic_starts_a_search_through_all_states(monkeypatch: pytest.MonkeyPatch) -> None:
    stage = Stage()
    monkeypatch.setattr(ShareStateShard, "forget_deleted_topics", search := Mock(return_value=()))
    stage.coordinator.follow(stage.image, replace(stage.image, names_by_id={**stage.image.names_by_id, UUID(int=8): "new"}))
    stage.run()
    assert search.call_count == 0
    stage.delete_topic()
    assert search.call_count == 1
