"""Console page that shows how many tasks in each Celery queue are waiting, running, delayed or dead."""

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render

from board_web.kafka.console import queues, snapshots
from board_web.kafka.console.access import readable


@readable  # Admits whoever may read the console.
def show(request: HttpRequest) -> HttpResponse:
    snapshot = snapshots.shown(request)  # The polled state of the Kafka cluster, which holds the queues as topics.
    rows = queues.counted(snapshot.cluster)  # One row for each queue. Its `counts` is None if counting failed.
    context = {"snapshot": snapshot, "rows": rows, "is_incomplete": any(row.counts is None for row in rows)}
    return render(request, "console/queues.html", context)
