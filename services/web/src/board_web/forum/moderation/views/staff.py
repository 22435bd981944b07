"""Staff pages for posts and comments: the queue of reports, and the form for hiding, locking, pinning or moving one.

A case is all open reports about one post or comment, which is its subject. `part` starts a service request in a thread, and
`part_or_none` waits for it and returns None if the service is down.
"""

import re
from collections.abc import Sequence
from concurrent.futures import Future
from typing import Any, cast

from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse, reverse_lazy
from django.utils.translation import gettext as _
from django.views.decorators.http import require_http_methods, require_POST, require_safe
from servicekit.rest.fields import parse_id
from servicekit.rest.problems import Unavailable

from board_web.accounts import selectors
from board_web.accounts.models import User
from board_web.forum.moderation import erase_choice, reports, subjects
from board_web.forum.moderation.forms import CHOOSE
from board_web.forum.moderation.models import Kind
from board_web.shared.clients import board
from board_web.shared.clients.http import Refused, part, part_or_none
from board_web.shared.clients.schemas import Article, Comment
from board_web.shared.ui import people
from board_web.shared.ui.forms import ReasonForm
from board_web.shared.ui.own_writes import OwnWrites
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import for_staff

CASES = 20  # The page size.
QUEUE = reverse_lazy("moderation:queue")
# This query parameter sends staff back to the queue after a decision, or with the value `overview` to the overview.
FROM_QUEUE = "queue"
# The state of a reported text, for the template _case.html. It is UNKNOWN while its service is down.
UNCHANGED, EDITED, GONE, UNKNOWN = "unchanged", "edited", "gone", "unknown"


def page_number(request: HttpRequest) -> int:
    if not re.fullmatch("[1-9][0-9]{0,5}", page := request.GET.get("page", "1")):
        raise Http404
    return int(page)


@require_safe
@for_staff
def queue(request: HttpRequest, user: User) -> HttpResponse:
    number = page_number(request)
    cases, count = reports.cases(skip=(number - 1) * CASES, limit=CASES), reports.count_cases()
    if number > 1 and not cases:
        return see_other(QUEUE)
    context = {"entries": cards_of(cases, user), "count": count, "next": number + 1 if number * CASES < count else None}
    return render(request, "moderation/queue.html", context)


def cards_of(cases: list[reports.Case], user: User) -> list[dict[str, Any]]:
    """Build the `entry` of _card.html for each case."""
    subjects_by_kind = _subjects_of(cases, user)
    # One query fills the cache for all avatars.
    selectors.people_of(report.writer_id for case in cases for report in case.reports if report.writer_id)
    cards: list[dict[str, Any]] = []
    for case in cases:
        address = subjects.address_of(case.kind, case.subject_id)
        subject_by_id = subjects_by_kind.get(case.kind)  # None while the service is down.
        subject = None if subject_by_id is None else subject_by_id.get(str(case.subject_id))
        change = UNKNOWN if subject_by_id is None else _change_since(case, subject)
        cards.append({"case": case, "address": address, "subject": subject, "change": change})
    return cards


def _origin(request: HttpRequest) -> str:
    return reverse("staff:overview") if request.GET.get(FROM_QUEUE) == "overview" else str(QUEUE)


def _change_since(case: reports.Case, subject: Article | Comment | None) -> str:
    """Return how the text has changed since it was reported. `subject` is None if its service no longer has it."""
    if subject is None or subject.get("deleted") or subject.get("is_emptied"):  # Emptied: only its comments remain.
        return GONE
    current_wording = reports.wording_of(subject)
    return EDITED if any((text.title, text.content) != current_wording for text in case.texts) else UNCHANGED


def _last_seen(request: HttpRequest) -> int | None:
    """Return the id of the newest report that staff saw on the page, or 0 if it had none. Later reports stay open."""
    report_id = request.POST.get("up_to", "")
    return 0 if report_id == "0" else parse_id(report_id)  # None if the field is missing or invalid, which closes all reports.


def _subjects_of(cases: list[reports.Case], user: User) -> dict[str, dict[str, Article | Comment] | None]:
    """Fetch the cases' existing posts and comments, by kind and id. A kind maps to None if its service is down."""
    ids = {kind: [str(case.subject_id) for case in cases if case.kind == kind] for kind in Kind}
    futures: dict[Kind, Future[Sequence[Article | Comment]]] = {
        Kind.ARTICLE: part(lambda: board.article_states(ids[Kind.ARTICLE]) if ids[Kind.ARTICLE] else []),
        Kind.COMMENT: part(lambda: board.comment_states(ids[Kind.COMMENT], user) if ids[Kind.COMMENT] else []),
    }
    responses = {kind: part_or_none(future) for kind, future in futures.items()}
    people.add_names(subject for items in responses.values() for subject in items or [])
    return {kind: None if items is None else {subject["id"]: subject for subject in items} for kind, items in responses.items()}


@require_POST
@for_staff
def dismiss(request: HttpRequest, user: User, kind: Kind, subject_id: int) -> HttpResponse:
    """Close the reports, and leave their subject as it is."""
    reports.dismiss(kind, subject_id, by=user, up_to=_last_seen(request))
    erase_choice.carry_out(request, user, kind, subject_id, up_to=_last_seen(request))
    return see_other(_origin(request))


@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def decide(request: HttpRequest, user: User, kind: Kind, subject_id: int) -> HttpResponse:
    """Show the form whose buttons are the moderation actions, and carry out the chosen one."""
    address, action = subjects.address_of(kind, subject_id), request.POST.get("action", "")
    form = ReasonForm(request.POST if request.method == "POST" else None, is_required=action == "hide")
    origin = _origin(request) if FROM_QUEUE in request.GET else address
    if form.is_valid() and _carry_out(request, user, kind, subject_id, form):
        return see_other(origin)
    try:
        subject = subjects.read(kind, subject_id, user)
    except Unavailable:
        if not form.is_bound:
            raise
        # Show the form without the subject, so that the typed reason is not lost.
        return form_page(request, "moderation/decide_again.html", form, action=action, board_id=request.POST.get("board", ""))
    # Only hiding needs a reason. All buttons share the form, so the browser must not insist on one.
    form.use_required_attribute = False
    case = reports.case_of(kind, subject_id)
    context = {
        "kind": kind,
        "subject": subject,
        "back": address,
        "origin": origin,
        "case": case,
        "change": _change_since(case, subject) if case is not None else UNCHANGED,
        "others": [other_board for other_board in board.boards.for_people() if other_board["id"] != subject.get("board_id")],
    }
    return form_page(request, "moderation/decide.html", form, **context)


def _carry_out(request: HttpRequest, user: User, kind: Kind, subject_id: int, form: ReasonForm) -> bool:
    """Apply the action and close the reports. Return False after adding an error to the form if it fails."""
    action, board_id = request.POST.get("action", ""), request.POST.get("board", "")
    if action not in subjects.ACTIONS[kind]:
        form.add_error(None, CHOOSE)
        return False
    if action == "move" and board.boards.by_id(board_id) is None:
        form.add_error(None, _("Choose one of these boards."))
        return False
    try:
        with reports.deciding(kind, subject_id, up_to=_last_seen(request)):
            subject = subjects.decide(kind, subject_id, action, by=user, reason=form.cleaned_data["reason"], board_id=board_id)
    except Refused as refusal:
        form.add_refusal(refusal)
        return False
    except Unavailable:
        form.add_error(None, _("A service is not responding. Please try again in a moment."))
        return False
    erase_choice.carry_out(request, user, kind, subject_id, up_to=_last_seen(request))
    if kind == Kind.ARTICLE:
        OwnWrites(request.session).decided(cast("Article", subject))  # Lists lag, so the session remembers the change.
    return True
