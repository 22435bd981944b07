"""Tests that the answers in a sequence do not depend on how fast the broker is."""

from collections.abc import Callable
from contextlib import closing

from differential.families.records import TOPIC, Records
from differential.family import TIMEOUT_MS
from differential.messages import SOME_TIME_MS, batch, find
from differential.session import Session
from differential.target import Target

MAX_TIMESTAMP = -3


def test_the_last_batch_has_the_latest_log_append_time(ours: Callable[[int], Target]) -> None:
    written = [{"name": TOPIC, "partition_data": [{"index": 0, "records": [batch(1, SOME_TIME_MS)]}]}]
    newest = [{"name": TOPIC, "partitions": [{"partition_index": 0, "timestamp": MAX_TIMESTAMP}]}]
    with closing(Session(ours(1))) as session:
        records = Records(session)
        records.create_topic(TOPIC, [1], configs={"message.timestamp.type": "LogAppendTime"})
        for _ in range(50):
            records.send("Produce", [9], exact=True, acks=1, timeout_ms=TIMEOUT_MS, topic_data=written)
            last = records.send("Produce", [9], exact=True, acks=1, timeout_ms=TIMEOUT_MS, topic_data=written)
            found = records.send("ListOffsets", [7], exact=True, replica_id=-1, topics=newest)
            assert find(found, "offset") == find(last, "base_offset")
