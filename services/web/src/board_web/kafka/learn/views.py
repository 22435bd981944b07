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

from board_web.accounts import admission
from board_web.accounts.models import User
from board_web.kafka.console import access
from board_web.kafka.learn import control, progress, sessions, state
from board_web.kafka.learn.control import Run
from board_web.kafka.learn.models import Result
from board_web.kafka.learn.state import Gate
from board_web.shared.ui.responses import see_other
from board_web.shared.ui.signed_in import user_of

log = logging.getLogger(__name__)
REPLICAS = 3  # The usual replication factor. A drill with `single` can also run with one replica, on the topic SINGLE.
RUN = "#run"  # The anchor of the section that shows the run.


@access.about_kafka
@require_safe
def show_lessons(request: HttpRequest) -> HttpResponse:
    results = _graded_results(request)
    rows = [(lesson, DRILLS[lesson.drill], results.get(lesson.drill)) for lesson in LESSONS]
    done = sum(result is not None for _lesson, _drill, result in rows)
    return render(request, "learn/lessons.html", {"rows": rows, "done": done})


@access.about_kafka
@require_safe
def show_drills(request: HttpRequest) -> HttpResponse:
    results = _graded_results(request)
    return render(request, "learn/drills.html", {"rows": [(drill, results.get(name)) for name, drill in DRILLS.items()]})


def _graded_results(request: HttpRequest) -> dict[str, Result]:
    """Return the visitor's results, including that of a run which has only just ended."""
    sessions.move_to_account(request, user_of(request))
    try:
        progress.record_end(control.latest())
    except Unavailable as error:
        log.warning("the supervisor does not answer: %s", error)
    return progress.graded_results(user_of(request))


@access.about_kafka
@require_http_methods(["GET", "HEAD", "POST"])
def lesson(request: HttpRequest, number: int) -> HttpResponse:
    this_lesson = next((other for other in LESSONS if other.number == number), None)
    if this_lesson is None:
        raise Http404
    titles = {other.number: DRILLS[other.drill].title for other in LESSONS}
    links = {near: {"number": near, "title": titles[near]} for near in (number - 1, number + 1) if near in titles}
    context = {"lesson": this_lesson, "count": len(LESSONS), "previous": links.get(number - 1), "next": links.get(number + 1)}
    return _page(request, DRILLS[this_lesson.drill], context)


@access.about_kafka
@require_http_methods(["GET", "HEAD", "POST"])
def drill(request: HttpRequest, name: str) -> HttpResponse:
    if name not in DRILLS:
        raise Http404
    return _page(request, DRILLS[name], {})


def _page(request: HttpRequest, this_drill: Drill, context: dict[str, Any]) -> HttpResponse:
    """Show a drill's page. A POST stores the visitor's predicted answer, and starts the drill if this visitor may."""
    user = user_of(request)
    sessions.move_to_account(request, user)
    if request.method != "POST":
        return _show(request, this_drill, context)
    answer = request.POST.get("answer", "")
    if answer not in map(str, range(len(this_drill.answers))):
        return _show(request, this_drill, context, _("Choose an answer first."))
    drill_state = state.find(request, this_drill.name)
    # Save the last run's outcome first: its page may have been closed early, and the next run replaces its report.
    progress.record_end(drill_state.run)
    progress.choose(request, this_drill.name, int(answer))
    # If this visitor cannot start the drill from the page, its run section explains what they can do instead.
    if drill_state.gate == Gate.SHELL or not access.may_start_drills(request):
        return see_other(request.path + RUN)
    if user is None:
        return see_other(reverse("pages:sign-up" if admission.is_offered() else "pages:log-in", query={"next": request.path}))
    if problem := _start(request, this_drill, int(answer), user):
        return _show(request, this_drill, context, problem)
    return see_other(request.path + RUN)


def _start(request: HttpRequest, this_drill: Drill, answer: int, user: User) -> str:
    """Start the drill for this user. Return an error message, or an empty string."""
    replicas = 1 if this_drill.single is not None and request.POST.get("replicas") == "1" else REPLICAS
    run: Run | None
    try:
        run = control.start(this_drill.name, replicas, user.name)
    except control.NotPossible as error:
        return _("This board cannot run the drill: %(reason)s") % {"reason": error}
    except (control.Busy, Unavailable) as error:
        # The drill may have started anyway, if the response was late or the button was pressed twice.
        run = _running(this_drill, user.name)
        if run is None and isinstance(error, Unavailable):
            log.warning("the drill %s was not started: %s", this_drill.name, error)
            return _("The drill could not be started. Please try again in a moment.")
    # Record the prediction, unless the run is somebody else's (None here) or already has an earlier prediction.
    if run is not None and progress.record_start(user, run, answer):
        log.info("account %s started the drill %s (%s)", user.id, this_drill.name, run.id)
    return ""


def _running(this_drill: Drill, user_name: str) -> Run | None:
    """Return the run of this drill that is in progress, if this user started it."""
    try:
        run = control.latest()
    except Unavailable:
        return None
    return run if run is not None and run.is_running and (run.name, run.by) == (this_drill.name, user_name) else None


def _has_supervisor(gate: Gate) -> bool:
    """Return whether a drill can be run for the visitor. Otherwise, the page shows commands for Kafka's tools in its place."""
    return settings.CONTROL is not None and not (settings.COMPOSE_BROKERS and gate == Gate.SHELL)


def _topics(this_drill: Drill, run: Run | None, gate: Gate) -> tuple[str, ...]:
    """Return the topics that the drill affects, or else those that the shell commands for copying create."""
    if not _has_supervisor(gate):
        return tools.topics(this_drill) or this_drill.topics
    return (SINGLE,) if run is not None and run.name == this_drill.name and run.replicas == 1 else this_drill.topics


def _broker_addresses(drill_state: state.State) -> tools.Place:
    if settings.COMPOSE_BROKERS:
        return tools.ONLY_DOCKER
    brokers = drill_state.snapshot.cluster.brokers.values() if drill_state.snapshot is not None else ()
    return tools.place(settings.KAFKA_BOOTSTRAP_SERVERS, {broker.node_id: broker.port for broker in brokers})


def _show(request: HttpRequest, this_drill: Drill, context: dict[str, Any], problem: str = "") -> HttpResponse:
    drill_state = state.find(request, this_drill.name)
    progress.record_end(drill_state.run)
    result = progress.last_result(user_of(request), this_drill.name)
    run = drill_state.run  # The supervisor's latest run, which may be of another drill or visitor.
    measured_index = result.outcome["answer"] if result is not None and result.outcome is not None else None
    topics = _topics(this_drill, run, drill_state.gate)
    snapshot = drill_state.snapshot  # The cluster's last polled state.
    shown_run = run if run is not None and (run.is_running or run.name == this_drill.name) else None
    has_ordinary_result = this_drill.name in progress.graded_results(user_of(request))
    choice = progress.choice(request, this_drill.name)
    context |= {
        "drill": this_drill,
        "choice": choice,
        # Until then the lesson's statement would give away the answer. With commands to copy there never is a result.
        "is_answered": has_ordinary_result or (drill_state.gate == Gate.SHELL and choice is not None),
        "state": drill_state,
        "topics": topics,
        "exists": snapshot is not None and any(topic in topics for topic, _index in snapshot.cluster.partitions),
        "result": result,
        "has_ordinary_result": has_ordinary_result,
        "measured": None if measured_index is None else this_drill.answers[measured_index],
        "promised": None if this_drill.claim is None else this_drill.answers[this_drill.claim],  # The expected answer.
        "is_own": run is not None and result is not None and run.id == result.run_id,
        "run": shown_run,
        "run_drill": DRILLS.get(run.name) if run is not None else None,
        "source": source.function(this_drill),  # The drill's source code.
        "commands": tools.commands(this_drill, _broker_addresses(drill_state)),
        "needed": tools.NEEDED_IN_COMPOSE if settings.COMPOSE_BROKERS else tools.NEEDED,  # What the commands require.
        "has_supervisor": _has_supervisor(drill_state.gate),
        "why_second_board": tools.NOT_OFFERED if _has_supervisor(drill_state.gate) else tools.WITHOUT_TOOLS,
        "second_board": tools.on_second_board(this_drill, get_language()),  # Commands to run it on a practice installation.
        "problem": problem,
        "follows": drill_state.gate in (Gate.BROKEN, Gate.SILENT) or (run is not None and run.is_running),  # Auto-refresh.
    }
    status = HTTPStatus.UNPROCESSABLE_ENTITY if problem else HTTPStatus.OK
    return render(request, "learn/drill.html", context, status=status)
