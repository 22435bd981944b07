"""The console's front page: a diagram of the event flow, a map of partitions and brokers, and the cluster's recent changes."""

from board_events.topics import TOPICS
from django.conf import settings
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render

from board_web.console import cache_status, descriptions, diagram, maps, outboxes, snapshots
from board_web.console.access import readable
from board_web.console.offsets.series import recent_samples
from board_web.site import mode


@readable  # Admits whoever may read the console.
def show_map(request: HttpRequest) -> HttpResponse:
    """Show the map, with `?topic=` only for the topics whose names contain that text."""
    snapshot, wanted = snapshots.shown(request), request.GET.get("topic", "").strip()
    topics = maps.matching(snapshot.cluster, wanted) if wanted else ()  # Empty means the default topics.
    # The standalone console has no board, and neither the outboxes nor the cache have a history.
    shows_board = not settings.CONSOLE_IS_STANDALONE and "at" not in request.GET
    unsent = outboxes.counts.get() if shows_board else {}
    charted_topics = {topic for topic, _ in snapshot.cluster.partitions} if settings.CONSOLE_IS_STANDALONE else TOPICS
    context = {
        "snapshot": snapshot,
        "diagram": diagram.draw(snapshot.cluster, recent_samples(snapshot), unsent),
        "separators": diagram.SEPARATORS,
        "is_always_recorded": not mode.kafka_is_for_staff(),
        "wanted": wanted,
        "topics": topics,
        "is_missing": bool(wanted) and not any(topic in topics for topic, _ in snapshot.cluster.partitions),
        "past_ms": snapshot.at_ms if "at" in request.GET else None,  # `?at=` selects an earlier snapshot of the cluster.
        "summary": descriptions.summary(snapshot.cluster, is_current=snapshot.is_current),
        "controllers": maps.controllers(snapshot.cluster),
        "trouble": descriptions.trouble(snapshot),  # A sentence about the most serious problem, or empty.
        # The recent changes as sentences. Lazy, because the template caches this part until there is a new change.
        "lines": lambda: descriptions.lines(snapshot),
        "groups": maps.readers(snapshot.cluster, charted_topics),
        "cache": cache_status.current() if shows_board else None,
    }
    return render(request, "console/map.html", context)
