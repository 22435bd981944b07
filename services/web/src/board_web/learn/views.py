"""Pages of the Kafka lessons and drills. A drill is a failure experiment on the running cluster, and a lesson presents one.

The visitor predicts the result and presses a button to start the drill. The result shown is always the measured one. `control` is
the client of the process supervisor, which runs the drills, and a `Gate` says what keeps a visitor from starting one. Without a
supervisor, the page shows shell commands to copy.
"""

import logging
from http import HTTPStatus
from typing import Any

from board_lessons import source, tools
from board_lessons.drill import SINGLE, Drill
from board_lessons.drills import DRILLS
from board_lessons.steps import LESSONS
from django.conf import settings
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.utils.translation import get_language
from django.utils.translation import gettext as _
from django.views.decorators.http import require_http_methods, require_safe
from servicekit.rest.problems import Unavailable

from board_web.console import access
from board_web.learn import control, state
from board_web.learn.control import Run
from board_web.learn.predictions import Predictions
from board_web.learn.state import Gate
from board_web.ui.responses import see_other
from board_web.ui.signed_in import user_of

log = logging.getLogger(__name__)
REPLICAS = 3  # The usual replication factor. A drill with `single` can also run with one replica, on the topic SINGLE.
RUN = "#run"  # The anchor of the section that shows the run.


@access.about_kafka
@require_safe
def show_lessons(request: HttpRequest) -> HttpResponse:
    found = _predictions(request)
    rows = [(lesson, DRILLS[lesson.drill], found.result(lesson.drill)) for lesson in LESSONS]
    done = sum(result is not None and result.outcome is not None for _lesson, _drill, result in rows)
    return render(request, "learn/lessons.html", {"rows": rows, "done": done})


@access.about_kafka
@require_safe
def show_drills(request: HttpRequest) -> HttpResponse:
    found = _predictions(request)
    return render(request, "learn/drills.html", {"rows": [(drill, found.result(name)) for name, drill in DRILLS.items()]})


def _predictions(request: HttpRequest) -> Predictions:
    """Return the visitor's predictions, updated with the outcome of their latest run."""
    found = Predictions(request.session)
    try:
        found.learn_from(control.latest())
    except Unavailable as error:
        log.warning("the supervisor does not answer: %s", error)
    return found


@access.about_kafka
@require_http_methods(["GET", "HEAD", "POST"])
def lesson(request: HttpRequest, number: int) -> HttpResponse:
    found = next((listed for listed in LESSONS if listed.number == number), None)
    if found is None:
        raise Http404
    titles = {listed.number: DRILLS[listed.drill].title for listed in LESSONS}
    before, after = ({"number": near, "title": titles[near]} if near in titles else None for near in (number - 1, number + 1))
    context = {"lesson": found, "count": len(LESSONS), "previous": before, "next": after}
    return _page(request, DRILLS[found.drill], context)


@access.about_kafka
@require_http_methods(["GET", "HEAD", "POST"])
def drill(request: HttpRequest, name: str) -> HttpResponse:
    if name not in DRILLS:
        raise Http404
    return _page(request, DRILLS[name], {})


def _page(request: HttpRequest, shown: Drill, context: dict[str, Any]) -> HttpResponse:
    if request.method != "POST":
        return _show(request, shown, context)
    answer = request.POST.get("answer", "")
    if answer not in map(str, range(len(shown.answers))):
        return _show(request, shown, context, _("Choose an answer first."))
    found, predictions = state.find(request, shown.name), Predictions(request.session)
    # Save the last run's outcome first: its page may have been closed early, and the next run replaces its report.
    predictions.learn_from(found.run)
    predictions.choose(shown.name, int(answer))
    # The page explains to these visitors what they can do instead.
    if found.gate == Gate.SHELL or not access.may_start_drills(request):
        return see_other(request.path + RUN)
    user = user_of(request)
    if user is None:
        return see_other(reverse("pages:sign-up", query={"next": request.path}))
    if problem := _start(request, shown, int(answer), user.name):
        return _show(request, shown, context, problem)
    return see_other(request.path + RUN)


def _start(request: HttpRequest, shown: Drill, answer: int, name: str) -> str:
    """Start the drill for the user `name`. Return an error message, or an empty string."""
    replicas = 1 if shown.single is not None and request.POST.get("replicas") == "1" else REPLICAS
    run: Run | None
    try:
        run = control.start(shown.name, replicas, name)
    except control.NotPossible as error:
        return _("This board cannot run the drill: %(reason)s") % {"reason": error}
    except (control.Busy, Unavailable) as error:
        # The drill may have started anyway, if the response was late or the button was pressed twice.
        run = _running(shown, name)
        if run is None and isinstance(error, Unavailable):
            log.warning("the drill %s was not started: %s", shown.name, error)
            return _("The drill could not be started. Please try again in a moment.")
    found = Predictions(request.session)
    known = found.latest(shown.name)
    # Record the prediction, unless the run is somebody else's (None here) or already has an earlier prediction.
    if run is not None and (known is None or known.run != run.id):
        log.info("account %s started the drill %s (%s)", request.user.pk, shown.name, run.id)
        found.began(run, answer)
    return ""


def _running(shown: Drill, name: str) -> Run | None:
    """Return the run of this drill that is in progress, if the user `name` started it."""
    try:
        run = control.latest()
    except Unavailable:
        return None
    return run if run is not None and run.is_running and (run.name, run.by) == (shown.name, name) else None


def _topics(shown: Drill, run: Run | None) -> tuple[str, ...]:
    """Return the topics that the drill affects, or that the commands for copying do."""
    if settings.CONTROL is None:
        return tools.topics(shown) or shown.topics
    return (SINGLE,) if run is not None and run.name == shown.name and run.replicas == 1 else shown.topics


def _broker_addresses(found: state.State) -> tools.Place:
    if settings.COMPOSE_BROKERS:
        return tools.in_compose(settings.COMPOSE_BROKERS)
    brokers = found.snapshot.cluster.brokers.values() if found.snapshot is not None else ()
    return tools.place(settings.KAFKA_BOOTSTRAP_SERVERS, {broker.node_id: broker.port for broker in brokers})


def _show(request: HttpRequest, shown: Drill, context: dict[str, Any], problem: str = "") -> HttpResponse:
    found, predictions = state.find(request, shown.name), Predictions(request.session)
    predictions.learn_from(found.run)
    result, ordinary, run = predictions.latest(shown.name), predictions.result(shown.name), found.run
    measured = result.outcome["answer"] if result is not None and result.outcome is not None else None
    topics = _topics(shown, run)
    context |= {
        "drill": shown,
        "choice": predictions.choice(shown.name),
        "state": found,
        "topics": topics,
        "exists": found.snapshot is not None and any(topic in topics for topic, _index in found.snapshot.cluster.partitions),
        "result": result,
        "has_ordinary_result": ordinary is not None and ordinary.outcome is not None,  # Of a run with replication.
        "measured": None if measured is None else shown.answers[measured],
        "promised": None if shown.claim is None else shown.answers[shown.claim],  # The answer that the drill expects.
        "is_own": run is not None and result is not None and run.id == result.run,
        "run": run if run is not None and (run.is_running or run.name == shown.name) else None,
        "run_drill": DRILLS.get(run.name) if run is not None else None,
        "source": source.function(shown),
        "commands": tools.commands(shown, _broker_addresses(found)),
        "needed": tools.NEEDED,
        "has_supervisor": settings.CONTROL is not None,
        "why_second_board": tools.WITHOUT_TOOLS if settings.CONTROL is None else tools.NOT_OFFERED,
        "second_board": tools.on_second_board(shown, get_language()),  # Commands to run the drill on a separate board.
        "problem": problem,
        "follows": found.gate in (Gate.BROKEN, Gate.SILENT) or (run is not None and run.is_running),  # The page keeps refreshing.
    }
    status = HTTPStatus.UNPROCESSABLE_ENTITY if problem else HTTPStatus.OK
    return render(request, "learn/drill.html", context, status=status)
