"""Console pages for dead letters (records that a consumer could not process) and for the unsent events in the outboxes.

`@readable` admits whoever may read the console, the pages about the Kafka cluster. `snapshots.shown` returns its polled state.
"""

from http import HTTPStatus

from django.conf import settings
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse_lazy
from servicekit.outbox import backlog, position_table
from servicekit.outbox.faults import Fault
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.kafka.console import contents, dead_letters, snapshots
from board_web.kafka.console.access import changed_by_staff, is_staff, readable
from board_web.kafka.console.models import Decision
from board_web.kafka.console.record_pages import shows_raw
from board_web.shared.clients import board
from board_web.shared.clients.http import Refused, part, part_or_none
from board_web.shared.ui.responses import see_other

PATH = reverse_lazy("console:dead-letters")
DECISIONS_SHOWN = 20


@readable
def show(request: HttpRequest) -> HttpResponse:
    return _page(request)


def _page(
    request: HttpRequest, failed: dead_letters.DeadLetter | None = None, why: str = "", status: int = HTTPStatus.OK
) -> HttpResponse:
    """Render the list. After a failed replay, `failed` is the dead letter and `why` the service's error message."""
    snapshot = snapshots.shown(request)
    letters, is_complete = dead_letters.newest(snapshot.cluster)  # Incomplete if a broker is down.
    context = {
        "letters": [(letter, _entry(request, letter)) for letter in letters],
        "is_complete": is_complete and snapshot.is_current,
        "done": request.GET.get("done"),
        "failed": failed,
        "why": why,
        "status": status,
        "for_staff": is_staff(request),  # Only staff see a failure's reason, which may quote what a user wrote.
        "decisions": Decision.objects.select_related("by").order_by("-id")[:DECISIONS_SHOWN] if is_staff(request) else [],
    }
    return render(request, "console/letters.html", context, status=status)


def _entry(request: HttpRequest, letter: dead_letters.DeadLetter) -> contents.Entry:
    if letter.record is None or not shows_raw(request, letter.topic):
        return contents.Entry(letter.offset)
    return contents.stored_entry(letter.record)


@changed_by_staff
def decide(request: HttpRequest, user: User, topic: str, partition: int, offset: int) -> HttpResponse:
    """Replay or drop a dead letter, as the form's `action` says."""
    cluster = snapshots.shown(request).cluster
    letter = dead_letters.find(cluster, (topic, partition, offset))
    if letter is None:
        raise Http404
    action = request.POST.get("action")
    if action == Decision.Action.DROP:
        dead_letters.drop(cluster, letter, user)
    elif action == Decision.Action.REPLAY and letter.can_be_replayed:
        try:
            dead_letters.replay(cluster, letter, user)
        except Refused as error:
            return _page(request, letter, error.problem.get("title", ""), error.status)
        except Unavailable:
            return _page(request, letter, status=HTTPStatus.SERVICE_UNAVAILABLE)
    else:
        raise Http404
    return see_other(f"{PATH}?done={action}")


@readable
def show_outbox(request: HttpRequest) -> HttpResponse:
    """Show each service's unsent events, and the services whose database is inconsistent with the Kafka log."""
    futures = {  # `part` runs a request in a thread. `part_or_none` waits for it, and gives None if the service is down.
        "article": part(lambda: board.outbox(settings.ARTICLE_URL)),
        "comment": part(lambda: board.outbox(settings.COMMENT_URL)),
    }
    web_outbox = backlog.waiting()  # The outbox of this service.
    outboxes = {name: part_or_none(future) for name, future in futures.items()}
    oldest_at = None if web_outbox.oldest_at is None else web_outbox.oldest_at.isoformat()
    outboxes["web"] = {"unsent": web_outbox.unsent, "oldest_at": oldest_at, "events": []}
    # Each state says whether the service's database agrees with the Kafka log. A `Fault` is a kind of disagreement.
    states = {name: box.get("log") for name, box in outboxes.items() if box is not None} | {"web": position_table.state()}
    faulty = [name for name, state in states.items() if state in list(Fault)]
    is_empty = all(outbox is not None and outbox["unsent"] == 0 for outbox in outboxes.values())
    return render(request, "console/outbox.html", {"outboxes": outboxes, "is_empty": is_empty, "faulty": faulty})
