"""Measures how long a client waits for the writes that need an fsync: to many partitions, of offsets, and of transactions.

Each figure is the median of writes that follow each other without a pause.
"""

import os
import statistics
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack, closing

from bench.broker import small_requests
from bench.broker.measurements import PARTITIONS
from bench.broker.transactions import RECORD_BYTES, RECORDS, Committer
from bench.harness.brokers import Broker
from bench.harness.senders import BatchSender, Sender

# On a slow disk, a single write can outlast the time of a round.
WRITES_MIN = 3


def spread_write_ms(broker: Broker, topic: str, partitions: int, seconds: float) -> float:
    """Time one small record for each of the first `partitions` partitions, in one request to each leader."""
    batch = small_requests.batch_of(1)
    by_leader = small_requests.partitions_by_leader(broker, topic, partitions)
    return _exchange_ms((BatchSender(address, topic, led, batch) for address, led in by_leader.items()), seconds)


def offset_commits_ms(broker: Broker, topic: str, groups: int, seconds: float) -> float:
    """Time the commits that `groups` groups send at once, until the last is acknowledged."""
    return _exchange_ms(small_requests.committers(broker, topic, groups, range(PARTITIONS)), seconds)


def transaction_ms(broker: Broker, topic: str, seconds: float) -> float:
    """Time a transaction of librdkafka, from its beginning until it is committed."""
    committer, value = Committer(broker, topic, topic), os.urandom(RECORD_BYTES)
    # The first one opens the producer's connections.
    committer.write(RECORDS, value)
    return _median_ms(lambda: committer.write(RECORDS, value), seconds)


def _exchange_ms(new_senders: Iterable[Sender], seconds: float) -> float:
    with ExitStack() as stack:
        senders = [stack.enter_context(closing(sender)) for sender in new_senders]
        for sender in senders:
            sender.wait_until_served()
        return _median_ms(lambda: small_requests.exchange(senders), seconds)


def _median_ms(write: Callable[[], None], seconds: float) -> float:
    waits: list[float] = []
    deadline = time.monotonic() + seconds
    while len(waits) < WRITES_MIN or time.monotonic() < deadline:
        began = time.monotonic()
        write()
        waits.append(time.monotonic() - began)
    return statistics.median(waits) * 1000
