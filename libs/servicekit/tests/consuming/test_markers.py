"""Tests partitions that end in transaction markers, as in a mirrored log. The markers take up offsets but are never delivered.

A consumer, a `rebuild` of its projection, and the plain reader `records` must all reach the log's end nevertheless. `posts` makes
sample events, and `Transacting` is a transactional producer.
"""

from contextlib import closing

import pytest
from event_histories import posts
from servicekit.consuming.log_ends import reader
from servicekit.consuming.runner import GroupConsumer
from servicekit.envelope import encode
from servicekit.projections.rebuild import rebuild
from servicekit.projections.worker import is_read
from servicekit.upkeep.republishing.reading import records
from transacting import Transacting
from waiting import wait_until


@pytest.mark.ci
@pytest.mark.usefixtures("prompt_commits")
def test_consumer_rebuild_and_reader_all_reach_the_end_behind_transaction_markers(
    kafka, topic, name, diary, store, running
) -> None:
    kept, aborted, *_ = posts(2)
    writer = Transacting(kafka.bootstrap_servers)
    writer.write(topic, encode(kept), key=kept.subject).commit()
    writer.write(topic, encode(aborted), key=aborted.subject).write(topic, b"all that is here", partition=1).abort()
    # Partition 0 has two records and two markers, and partition 1 only an aborted record and its marker.
    ends = {(topic, 0): 4, (topic, 1): 2, (topic, 2): 0}

    with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], diary, {"fetch.wait.max.ms": 10})):
        wait_until(lambda: kafka.committed(name) == ends, "offsets after the markers")
    assert diary.events(kept.subject) == [kept.id] and aborted.id not in diary.events(aborted.subject)
    wait_until(lambda: is_read(kafka.bootstrap_servers, [topic], store), "a projection that has read everything")

    assert rebuild(kafka.bootstrap_servers, [topic], store, type(diary)).records == 1
    assert store.positions(list(ends)) == ends

    with closing(reader(kafka.bootstrap_servers, "test", tells_end=True)) as consumer:
        found = records(consumer, {partition: range(end) for partition, end in ends.items()})
        assert [message.value() for _, message in found] == [encode(kept)]
