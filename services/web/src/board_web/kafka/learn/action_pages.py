"""The views of the console's actions, with which a learner tries things on their own board (ADR 0032).

Whoever may start a drill may stop a worker, add a consumer and start traffic. Changing a group, rebuilding and sending a record
need staff. Where `control.action_status` is None, as on a club's board, none of these pages exists.
"""

import logging
from collections.abc import Mapping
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
from tinykraft_cluster.values import SHARE, Cluster, Group

from board_web.accounts.models import User
from board_web.kafka.console import access, group_paths, snapshots
from board_web.kafka.learn import action_commands, control, group_rules, kafka_writes, reset_plans
from board_web.kafka.learn.action_forms import DeleteForm, RecordForm, ResetForm
from board_web.shared.ui.forms import Form
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import signed_in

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
    status = _require_actions()
    group = group_paths.from_path(group)
    cluster, details = _find_group(request, group)
    if details.type == SHARE:
        raise Http404
    form = ResetForm({"to": kafka_writes.EARLIEST, **request.GET.dict()}, scopes=reset_plans.scopes(cluster, details))
    if redirect := _to_new_preview(request, form):
        return redirect
    moves: list[kafka_writes.Move] = []
    skipped: int | None = None
    command = ""
    if form.is_valid():
        choice = form.cleaned_data
        try:
            group_rules.check_reset(details, status, choice["to"])
            moves = reset_plans.plan(cluster, details, **choice)
            if choice["to"] == kafka_writes.SKIP:
                skipped = moves[0].offset - 1
                choice = choice | {"to": kafka_writes.OFFSET, "offset": moves[0].offset}
            command = action_commands.reset(group, **choice)
            if request.method == "POST":
                # A form that is sent twice, or after the group has moved, must not skip a record that nobody has seen.
                if skipped is not None and request.POST.get("skipped") != str(skipped):
                    return see_other(f"?{request.GET.urlencode()}&changed")
                _refuse_during_drill()
                kafka_writes.reset(group, moves)
                log.info("account %d reset the offsets of the group %r", user.id, group)
                return see_other(_group_url(group))
        except kafka_writes.Failed as error:
            form.add_error(None, str(error))
    service = status.services.get(group)
    context = {
        "group": details,
        "moves": moves,
        "skipped": skipped,
        "command": command,
        "stores_positions": group_rules.stores_positions(details, status),
        "rebuild_command": service and action_commands.manage(service, "rebuild"),
        "rebuild_minutes": REBUILD_SECONDS_MAX // 60,
    }
    return _preview_page(request, "learn/reset.html", form, context)


@access.form_for_staff
def delete(request: HttpRequest, user: User, group: str) -> HttpResponse:
    """Preview the deletion of a group, or with `?topic=` of its offsets there. A POST makes it, as for a reset."""
    status = _require_actions()
    group = group_paths.from_path(group)
    cluster, details = _find_group(request, group)
    positions = [position for position in details.positions if position.committed is not None]
    topics = [] if details.type == SHARE else sorted({position.topic for position in positions})
    form = DeleteForm(request.GET.dict(), topics)
    if redirect := _to_new_preview(request, form):
        return redirect
    topic = command = ""
    if form.is_valid():
        topic = form.cleaned_data["topic"]
        try:
            group_rules.check_deletion(details, status, topic)
            command = action_commands.delete(details, topic)
            if request.method == "POST":
                _refuse_during_drill()
                if topic:
                    kafka_writes.delete_offsets(cluster, details, topic)
                else:
                    kafka_writes.delete_group(cluster, details)
                log.info("account %d deleted the offsets of the group %r for %s", user.id, group, topic or "all topics")
                # Kafka also removes a group that has neither members nor offsets left.
                remains = bool(topic) and len(topics) > 1
                return see_other(_group_url(group) if remains else reverse("console:groups"))
        except kafka_writes.Failed as error:
            form.add_error(None, str(error))
    deleted = [position for position in positions if not topic or position.topic == topic]
    context = {"group": details, "topic": topic, "positions": deleted, "command": command}
    return _preview_page(request, "learn/delete.html", form, context)


def _group_url(group: str) -> str:
    return reverse("console:group", args=[group_paths.to_path(group)])


def _find_group(request: HttpRequest, name: str) -> tuple[Cluster, Group]:
    cluster = snapshots.shown(request).cluster
    group = cluster.groups.get(name) or cluster.share_groups.get(name)
    if group is None:
        raise Http404 if cluster.groups_complete else Unavailable(f"the coordinator of {name} does not answer")
    return cluster, group


def _to_new_preview(request: HttpRequest, form: Form) -> HttpResponse | None:
    """Redirect a POST that asks for a preview, or whose choice is not the previewed one, to which `form` is bound."""
    posted = {name: request.POST[name] for name in form.fields if name in request.POST}
    if "preview" in request.POST:
        return see_other(f"?{urlencode(posted)}")
    if any(value != form.data.get(name, "") for name, value in posted.items()):
        return see_other(f"?{urlencode(posted)}&changed")
    return None


def _preview_page(request: HttpRequest, template: str, form: Form, context: Mapping[str, object]) -> HttpResponse:
    """Render a preview. One that explains why the action is not possible is no failed request, unless it was a POST."""
    if request.method == "GET" and form.non_field_errors():
        return render(request, template, {"form": form, **context})
    return form_page(request, template, form, **context)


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
