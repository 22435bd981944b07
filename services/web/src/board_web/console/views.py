"""The first page of the console: the map. It only reads."""

from board_events.topics import TOPICS
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render

from board_web.console import descriptions, maps, snapshots
from board_web.console.access import readable


@readable
def show_map(request: HttpRequest) -> HttpResponse:
    """`?topic=` shows the topics whose names contain it."""
    snapshot, wanted = snapshots.shown(request), request.GET.get("topic", "").strip()
    topics = maps.matching(snapshot.cluster, wanted) if wanted else ()
    context = {
        "snapshot": snapshot,
        "wanted": wanted,
        "topics": topics,
        "is_missing": bool(wanted) and not any(topic in topics for topic, _ in snapshot.cluster.partitions),
        "past_ms": snapshot.at_ms if "at" in request.GET else None,
        "summary": descriptions.summary(snapshot.cluster),
        "controllers": maps.controllers(snapshot.cluster),
        "trouble": descriptions.trouble(snapshot),
        # Called only when something new has happened.
        "lines": lambda: descriptions.lines(snapshot),
        "groups": maps.readers(snapshot.cluster, TOPICS),
    }
    return render(request, "console/map.html", context)
