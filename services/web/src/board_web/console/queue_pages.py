"""Console page that shows how many tasks in each Celery queue are waiting, running, delayed or dead."""

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render

from board_web.console import queues, snapshots
from board_web.console.access import readable


@readable
def show(request: HttpRequest) -> HttpResponse:
    snapshot = snapshots.shown(request)
    rows = queues.counted(snapshot.cluster)
    context = {"snapshot": snapshot, "rows": rows, "is_incomplete": any(row.counts is None for row in rows)}
    return render(request, "console/queues.html", context)
