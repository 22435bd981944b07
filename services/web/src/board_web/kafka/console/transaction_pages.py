"""Console page for the open Kafka transactions, and the partitions in which they block read_committed consumers."""

from dataclasses import dataclass

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from tinykraft_cluster.values import TopicPartition, Transaction

from board_web.kafka.console import snapshots
from board_web.kafka.console.access import readable

# Limits on the rows of each table (the oldest transactions, the most blocked partitions), and on a row's partitions.
ROWS_MAX, PARTITIONS_MAX = 100, 10


@dataclass(frozen=True)
class Row:
    """A transaction at the moment of a snapshot."""

    transaction: Transaction
    seen_ms: int  # When the cluster was polled.

    @property
    def age_seconds(self) -> float | None:
        began_ms = self.transaction.began_ms
        return None if began_ms is None else max(0, self.seen_ms - began_ms) / 1000  # The coordinator's clock may be ahead.

    @property
    def timeout_seconds(self) -> float:
        return self.transaction.timeout_ms / 1000

    @property
    def partitions(self) -> tuple[TopicPartition, ...]:
        return self.transaction.partitions[:PARTITIONS_MAX]

    @property
    def left_out(self) -> int:
        return len(self.transaction.partitions) - len(self.partitions)


@readable  # Admits whoever may read the console.
def show(request: HttpRequest) -> HttpResponse:
    snapshot = snapshots.shown(request)
    cluster = snapshot.cluster
    oldest = sorted(cluster.transactions.values(), key=lambda transaction: transaction.began_ms or snapshot.seen_ms)[:ROWS_MAX]
    held = [partition for partition in cluster.partitions.values() if partition.held_back]
    held.sort(key=lambda partition: -partition.held_back)  # `held_back` is the log end offset minus the last stable offset.
    context = {
        "snapshot": snapshot,
        "rows": [Row(transaction, snapshot.seen_ms) for transaction in oldest],
        "left_out": len(cluster.transactions) - len(oldest),
        "held": sorted(held[:ROWS_MAX], key=lambda partition: (partition.topic, partition.index)),
        "held_left_out": len(held[ROWS_MAX:]),
    }
    return render(request, "console/transactions.html", context)
