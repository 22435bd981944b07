"""Tests skipping records with the header `redundant-from`, which repeat earlier events so that the older log can be deleted.

A purge of deleted data republishes the current state, and then deletes the older log. A republished record that changes nothing
gets the header, with the log start offset of that time. While the log still starts there, the consumer has read the original and
may skip the copy. After the log is truncated, the copy may be the only record of that state, and must be applied.

`posts` builds sample events.
"""

from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError, KafkaException, Message, Producer, TopicPartition
from event_histories import posts
from servicekit.consuming import redundant
from servicekit.consuming.redundant import HEADER
from servicekit.consuming.runner import GroupConsumer
from servicekit.envelope import encode
from waiting import wait_until


@pytest.mark.full
# `cut` is the offset below which the log is deleted, and `expected` has the offsets of the records that are applied.
@pytest.mark.parametrize(("skips", "cut", "expected"), [(True, 0, [0, 3]), (True, 1, [1, 2, 3, 4]), (False, 0, [0, 1, 2, 3, 4])])
@pytest.mark.usefixtures("prompt_commits")
def test_redundant_records_are_skipped_only_if_enabled_and_the_log_is_not_truncated(
    kafka, topic, name, diary, running, settings, skips, cut, expected
) -> None:
    settings.SKIPS_REDUNDANT_EVENTS = skips
    events, applied = posts(5)[:5], []
    diary.before = lambda event: applied.append(event.id)
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "enable.idempotence": True})
    producer.list_topics(topic, timeout=30)  # Otherwise a new producer may look for the topic only after a second.
    for offset, event in enumerate(events):
        # The records 1, 2 and 4 are marked as redundant while the log starts at offset 0.
        producer.produce(topic, encode(event), event.subject, 0, headers=[(HEADER, "0")] if offset in (1, 2, 4) else [])
    assert producer.flush(30) == 0
    for future in kafka.admin.delete_records([TopicPartition(topic, 0, cut)]).values():
        future.result(30)

    with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], diary, {"fetch.wait.max.ms": 10})):
        wait_until(lambda: kafka.committed(name).get((topic, 0)) == 5, "the end of the partition")
    assert applied == [events[offset].id for offset in expected]


def test_nothing_is_skipped_across_a_gap_or_while_the_log_start_is_unknown(monkeypatch) -> None:
    start = Mock(return_value=0)
    monkeypatch.setattr(redundant, "Topics", lambda *_: Mock(start=start))

    def can_skip(*offsets: int) -> bool:
        messages = [Message(offset=offset, headers=[(HEADER, b"0")]) for offset in offsets]
        return redundant.RedundantRecords("", "group").can_skip(("orders", 0), 5, messages)

    assert can_skip(5, 6)
    assert not can_skip(5, 7)
    start.side_effect = KafkaException(KafkaError(KafkaError._TRANSPORT))
    assert not can_skip(5, 6)
