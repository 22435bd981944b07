"""The console's front page: a map of the Kafka cluster's partitions and brokers, with its recent changes."""

from board_events.topics import TOPICS
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render

from board_web.console import descriptions, maps, snapshots
from board_web.console.access import readable


@readable
def show_map(request: HttpRequest) -> HttpResponse:
    """Show the map, with `?topic=` only for the topics whose names contain that text."""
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
        # Lazy, because the template needs it only after a new change.
        "lines": lambda: descriptions.lines(snapshot),
        "groups": maps.readers(snapshot.cluster, TOPICS),
    }
    return render(request, "console/map.html", context)
