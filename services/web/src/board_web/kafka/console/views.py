"""The console's front page: a diagram of the event flow, a map of partitions and brokers, and the cluster's recent changes."""

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render

from board_web.base.site import mode
from board_web.kafka.console import descriptions, diagram, maps, snapshots
from board_web.kafka.console.access import readable
from board_web.kafka.console.backend import backend
from board_web.kafka.console.group_status import selected
from board_web.kafka.console.offsets.series import recent_samples


@readable  # Admits whoever may read the console.
def show_map(request: HttpRequest) -> HttpResponse:
    """Show the map, with `?topic=` only for the topics whose names contain that text."""
    snapshot, wanted = selected(snapshots.shown(request)), request.GET.get("topic", "").strip()
    topics = maps.matching(snapshot.cluster, wanted) if wanted else ()  # Empty means the default topics.
    present = {} if "at" in request.GET else backend().map_context()
    flow = diagram.draw(snapshot.cluster, recent_samples(snapshot), present.get("unsent", {}))
    context = {
        "snapshot": snapshot,
        "diagram": flow,
        "separators": diagram.SEPARATORS,
        "is_always_recorded": not mode.kafka_is_for_staff(),
        "wanted": wanted,
        "topics": topics,
        "is_missing": bool(wanted) and not any(topic in topics for topic, _ in snapshot.cluster.partitions),
        "past_ms": snapshots.past_ms(request, snapshot),
        "summary": descriptions.summary(snapshot.cluster, is_current=snapshot.is_current),
        "controllers": maps.controllers(snapshot.cluster),
        "trouble": descriptions.trouble(snapshot),  # A sentence about the most serious problem, or empty.
        # The recent changes as sentences. Lazy, because the template caches this part until there is a new change.
        "lines": lambda: descriptions.lines(snapshot),
        "groups": maps.readers(snapshot.cluster, backend().charted_topics(snapshot.cluster), ranks=flow.ranks),
        **present,
    }
    return render(request, "console/map.html", context)
