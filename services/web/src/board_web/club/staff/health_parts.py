"""The health check for the staff's system page that tests whether the services, workers, brokers and Valkey respond.

All are queried concurrently, with one deadline: `http.part` runs a call in a thread and returns its future. Workers have no known
address, so they are judged by the members of their consumer groups, and by the age of the unsent events in the outbox tables.
"""

from concurrent.futures import Future, wait
from contextlib import suppress
from datetime import datetime, timedelta
from functools import partial
from typing import Any, TypeVar

from django.conf import settings
from django.http import HttpRequest
from django.utils import timezone
from django.utils.translation import gettext as _
from django.utils.translation import gettext_lazy
from servicekit.outbox import backlog, faults
from servicekit.rest.problems import Unavailable
from servicekit.runtime.health import check_valkey

from board_web.base import services_off
from board_web.base.deployment import board_command
from board_web.club.staff.health_findings import Finding, State
from board_web.kafka.console import snapshots
from board_web.kafka.console.certainty import lacks_controller
from board_web.shared.clients import board, http
from board_web.shared.clients.schemas import Outbox

T = TypeVar("T")
DEADLINE_SECONDS = 3.0
UNSENT_MAX = timedelta(minutes=1)  # An event is normally sent within a second, and a leader change takes a few more.
# Maps the setting with each service's URL to the name under which members know that service.
SERVICES = {
    "ARTICLE_URL": gettext_lazy("Posts"),
    "COMMENT_URL": gettext_lazy("Comments"),
    "READ_VIEW_URL": gettext_lazy("Lists of posts"),
    "POPULAR_URL": gettext_lazy("Popular posts"),
    "SEARCH_URL": gettext_lazy("Search"),
    "NOTIFICATION_URL": gettext_lazy("Notifications"),
}


def parts(seconds: float | None = None) -> Finding:
    """Return a finding that names the parts of the board that do not respond, in members' terms. `seconds` shortens the wait."""
    running = {name: label for name, label in SERVICES.items() if not services_off.is_off(getattr(settings, name))}
    readiness = {name: http.part(partial(http.ask, "GET", f"{getattr(settings, name)}/readyz")) for name in running}
    outboxes = [http.part(partial(board.outbox, url)) for url in (settings.ARTICLE_URL, settings.COMMENT_URL)]
    valkey, snapshot_future = http.part(check_valkey), http.part(_snapshot)
    futures: list[Future[Any]] = [*readiness.values(), *outboxes, valkey, snapshot_future]
    if wait(futures, seconds or DEADLINE_SECONDS).not_done and seconds:  # After a shorter wait, a part may only be slow.
        return Finding(State.NEEDS_ATTENTION, _("A part of the board is slow to respond."))

    snapshot = _result(snapshot_future)
    silent_services = {name for name, future in readiness.items() if _result(future) is None} | _without_workers(snapshot)
    names = [str(label) for name, label in running.items() if name in silent_services]
    if _result(valkey) != {}:  # `check_valkey` returns its problems, so an empty dict means that Valkey responds.
        names.append(_("Live updates"))
    cluster = snapshot.cluster if snapshot is not None else None  # Kafka.
    if cluster is not None and not (cluster.alive and all(broker.alive for broker in cluster.brokers.values())):
        names.append(_("Delivery of changes"))
    texts = [_("Not responding: %(parts)s.") % {"parts": ", ".join(names)}] if names else []
    texts += _delivery_problems([outbox for future in outboxes if (outbox := _result(future)) is not None])

    advice = _("Reload this page in a minute. If it says the same, this command names the cause:")
    if texts:
        return Finding(State.NEEDS_ATTENTION, " ".join(texts), advice, board_command("status"))
    if snapshot is None or not _is_complete(snapshot):
        text = _("The pages respond, but it is not known whether the work in the background goes on.")
        return Finding(State.UNKNOWN, text, advice, board_command("status"))
    if settings.SERVICES_OFF:
        return Finding(State.WELL, _("Search and notifications are off. Every other part of the board responds."))
    return Finding(State.WELL, _("Every part of the board responds."))


def _is_complete(snapshot: snapshots.Snapshot) -> bool:
    """Return whether the controller, every group's coordinator and every partition's leader have just responded."""
    cluster = snapshot.cluster
    has_ends = all(partition.log_end is not None for partition in cluster.partitions.values())
    return snapshot.is_current and not lacks_controller(cluster) and cluster.groups_complete and has_ends


def _result(future: Future[T]) -> T | None:
    """Return the future's result, or None if it failed or is not done."""
    return future.result() if future.done() and future.exception() is None else None


def _snapshot() -> snapshots.Snapshot:
    """Return the worker's sample of Kafka's state. Ask twice, as a request may only wake the sampling. Raises Unavailable."""
    with suppress(Unavailable):
        if (snapshot := snapshots.shown(HttpRequest())).is_current:
            return snapshot
    return snapshots.shown(HttpRequest())


def _without_workers(snapshot: snapshots.Snapshot | None) -> set[str]:
    """Return the keys of SERVICES whose consumer group is known to have no member."""
    if snapshot is None or not snapshot.is_current or not snapshot.cluster.groups_complete:
        return set()
    groups = snapshot.cluster.groups
    # REPLAYING maps each consumer group to its key in SERVICES.
    return {name for group, name in settings.REPLAYING.items() if group not in groups or groups[group].member_count == 0}


def _delivery_problems(outboxes: list[Outbox]) -> list[str]:
    # The time of the oldest unsent event in this service's own outbox, and in those of the other services.
    oldest_times = [
        backlog.waiting().oldest_at,
        *(datetime.fromisoformat(at) for outbox in outboxes if (at := outbox["oldest_at"])),
    ]
    texts = []
    if any(at is not None and timezone.now() - at > UNSENT_MAX for at in oldest_times):
        texts.append(_("New posts and other changes are saved, but have waited for over a minute to be shown everywhere."))
    # `log` tells whether a service's database agrees with its events in Kafka.
    if any(outbox.get("log", faults.AGREES) not in (faults.AGREES, faults.NOT_EXAMINED) for outbox in outboxes):
        texts.append(_("Some of the board's data needs repair."))
    return texts
