"""The views of the console's actions, with which a learner tries things on their own board (ADR 0177).

Whoever may start a drill may stop a worker, add a consumer and start traffic. Resetting offsets, rebuilding and sending a record
need staff. Where `control.action_status` is None, as on a club's board, none of these pages exists.
"""

import logging
from http import HTTPStatus

from board_events.topics import TOPICS
from board_lessons.actions import REBUILD_SECONDS_MAX, Kind, Status
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.utils.http import url_has_allowed_host_and_scheme, urlencode
from django.utils.translation import gettext as _
from django.utils.translation import gettext_lazy
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.console import access, snapshots
from board_web.learn import action_commands, control, kafka_writes
from board_web.learn.action_forms import RecordForm, ResetForm
from board_web.ui.responses import form_page, see_other
from board_web.ui.signed_in import signed_in

log = logging.getLogger(__name__)
DRILL_IS_RUNNING = gettext_lazy("A drill or a change of the brokers is running. Try again when it has ended.")
SENT = "sent_record"  # The session's key for the record that the next page confirms.


def actions(request: HttpRequest) -> HttpResponse:
    return _run(request) if request.method == "POST" else _show(request)


@access.readable
def _show(request: HttpRequest) -> HttpResponse:
    _require_actions()
    return render(request, "learn/actions.html")


@access.about_kafka
@signed_in
def _run(request: HttpRequest, user: User) -> HttpResponse:
    """Start or end an action, and return to `?next=`. The pressed button is named `start` or `end`, and holds KIND:GROUP."""
    _require_actions()
    verb = "end" if "end" in request.POST else "start"
    kind, _colon, group = request.POST.get(verb, "").partition(":")
    may_act = access.may_read(request) and access.may_start_drills(request)
    if not may_act or (kind == Kind.REBUILD and not user.is_staff):
        return render(request, "console/for_staff.html", status=HTTPStatus.FORBIDDEN)
    back = request.GET.get("next", "")
    if not url_has_allowed_host_and_scheme(back, allowed_hosts=None):
        back = reverse("learn:actions")
    ask = control.end_action if verb == "end" else control.start_action
    try:
        ask(kind, group)
    except control.Busy:
        problem = str(DRILL_IS_RUNNING)
    except control.NotPossible as error:
        problem = _("The board cannot do this: %(reason)s") % {"reason": error}
    except Unavailable:
        problem = _("The board has not confirmed this in time. Go back to see whether it has happened.")
    else:
        log.info("account %d asked to %s the action %s %s", user.id, verb, kind, group)
        return see_other(back)
    return render(request, "learn/actions.html", {"problem": problem, "back": back}, status=HTTPStatus.CONFLICT)


@access.form_for_staff
def reset(request: HttpRequest, user: User, group: str) -> HttpResponse:
    """Preview the reset that the query describes. A POST to the same address makes it, unless it has another choice."""
    service = _require_actions().services.get(group)
    cluster = snapshots.shown(request).cluster
    if group not in cluster.groups:
        raise Http404 if cluster.groups_complete else Unavailable(f"the coordinator of {group} does not answer")
    form = ResetForm({"to": kafka_writes.EARLIEST, **request.GET.dict()})
    posted = {name: request.POST[name] for name in form.fields if name in request.POST}
    if "preview" in request.POST:
        return see_other(f"?{urlencode(posted)}")
    if any(value != form.data.get(name, "") for name, value in posted.items()):
        return see_other(f"?{urlencode(posted)}&changed")
    moves, command = [], ""
    if form.is_valid():
        moves = kafka_writes.plan_reset(cluster, cluster.groups[group], **form.cleaned_data)
        command = action_commands.reset(group, **form.cleaned_data)
    if request.method == "POST" and form.is_valid():
        try:
            _refuse_during_drill()
            kafka_writes.reset(group, moves)
        except kafka_writes.Failed as error:
            form.add_error(None, str(error))
        else:
            log.info("account %d reset the offsets of the group %r", user.id, group)
            return see_other(reverse("console:group", args=[group]))
    context = {
        "group": cluster.groups[group],
        "moves": moves,
        "command": command,
        "rebuild_command": service and action_commands.manage(service, "rebuild"),
        "rebuild_minutes": REBUILD_SECONDS_MAX // 60,
    }
    return form_page(request, "learn/reset.html", form, **context)


@access.form_for_staff
def send(request: HttpRequest, user: User, topic: str) -> HttpResponse:
    _require_actions()
    if (topic, 0) not in snapshots.shown(request).cluster.partitions or not kafka_writes.takes_records(topic):
        raise Http404
    sent = request.session.pop(SENT, None)
    form = RecordForm(request.POST if request.method == "POST" else None, initial=sent)
    if form.is_valid():
        try:
            _refuse_during_drill()
            partition, offset = kafka_writes.send(topic, **form.cleaned_data)
        except kafka_writes.Failed as error:
            form.add_error(None, str(error))
        else:
            log.info("account %d sent the record %s-%d@%d", user.id, topic, partition, offset)
            request.session[SENT] = {"topic": topic, "partition": partition, "offset": offset, **form.cleaned_data}
            return see_other(request.path)
    command = action_commands.send(topic, form["key"].value() or "", form["value"].value() or "")
    return form_page(request, "learn/send.html", form, topic=topic, has_events=topic in TOPICS, sent=sent, command=command)


def _require_actions() -> Status:
    status = control.action_status()
    if status is None:
        raise Http404
    return status


def _refuse_during_drill() -> None:
    drill = control.latest()
    if drill is not None and drill.is_running:
        raise kafka_writes.Failed(DRILL_IS_RUNNING)
