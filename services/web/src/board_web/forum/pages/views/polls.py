"""Views for a post's poll: its part of the post's page, voting, and the attendance list as a CSV file."""

import csv
import re
from datetime import datetime

from django.conf import settings
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.urls import reverse
from django.utils.translation import gettext_lazy as _
from django.views.decorators.http import require_POST, require_safe
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.shared.clients import board
from board_web.shared.clients.http import Refused, ask
from board_web.shared.markup.direction import one_line
from board_web.shared.ui import people
from board_web.shared.ui.responses import see_other
from board_web.shared.ui.signed_in import signed_in, user_of

# Where a spreadsheet would begin a formula (OWASP, "CSV Injection"). In many countries Excel also begins a cell at a semicolon.
FORMULA = re.compile(r'(^|;)(?=[\s"]*[-+=@\uff0d\uff0b\uff1d\uff20])')
REFUSALS = {  # By the article service's error code.
    "min_length": _("Choose an option."),
    "poll_changed": _("The post has been changed. Check the poll, and vote again."),
    "poll_closed": _("Voting is closed."),
    "poll_full": _("The poll has as many voters as it can have."),
}


def _with_names(article_id: int, user: User | None) -> board.Json:
    """Fetch the poll with its voters' names. It has the user's own vote, so no cache may keep it."""
    poll: board.Json = ask("GET", f"{settings.ARTICLE_URL}/v1/articles/{article_id}/poll", user=user).body
    for result in poll["results"]:
        result["voters"] = [{"writer_id": voter_id} for voter_id in result["voter_ids"]]
    people.add_names(voter for result in poll["results"] for voter in result["voters"])
    if poll["names_shown"]:
        # A closed poll still counts the votes of deleted accounts. They are listed too, so that the names add up to the totals.
        for result in poll["results"]:
            deleted_count = result["count"] - len(result["voters"])
            result["voters"] += [{"writer": str(_("former member"))}] * deleted_count
    return poll


def results(article_id: int, user: User | None) -> board.Json | None:
    """Return the poll with its voters' names, or None if it cannot be fetched, so that the rest of the post is still shown."""
    try:
        return _with_names(article_id, user)
    except (Refused, Unavailable):
        return None


def for_page(request: HttpRequest, article_id: int) -> board.Json | None:
    """Return what `_poll.html` shows, or None if the poll cannot be fetched."""
    poll = results(article_id, user_of(request))
    if poll is None:
        return None
    return poll | {
        "closes_at": poll["closes_at"] and datetime.fromisoformat(poll["closes_at"]),
        "has_voted": any(result["is_chosen"] for result in poll["results"]),
        "refusal": REFUSALS.get(request.GET.get("vote", ""), ""),
    }


@require_POST
@signed_in
def vote(request: HttpRequest, user: User, article_id: int) -> HttpResponse:
    """Vote or withdraw, and return to the poll. Each checkbox has its own name, as `resend_page` keeps one value per name."""
    choices = [value for name, value in request.POST.items() if name.startswith("choice")]
    body = None if "withdraw" in request.POST else {"choices": choices, "version": request.POST.get("version")}
    query = {}
    try:
        ask("PUT" if body else "DELETE", f"{settings.ARTICLE_URL}/v1/articles/{article_id}/votes/me", user=user, body=body)
    except Refused as refusal:
        query["vote"] = refusal.problem.get("errors", [{}])[0].get("code", "refused")
    return see_other(reverse("pages:article", args=[article_id], query=query, fragment="poll"))


@require_safe
@signed_in
def attendance(request: HttpRequest, user: User, article_id: int) -> HttpResponse:
    """Give the author and staff a row for each name and option."""
    post = board.article_source(article_id, user)
    may_download = user.is_staff or post["writer_id"] == str(user.id)
    if not may_download or not post.get("poll"):
        raise PermissionDenied
    poll = _with_names(article_id, user)
    if not poll["names_shown"]:
        raise PermissionDenied
    rows = [(str(_("Name")), poll["question"])]
    for result in poll["results"]:
        for voter in result["voters"]:
            rows.append((voter["writer"], result["text"]))
    return _csv_download(f"poll-{article_id}.csv", rows)


def _csv_download(file_name: str, rows: list[tuple[str, str]]) -> HttpResponse:
    """Return a file in which no cell is a formula. Without the byte order mark, Excel would garble Korean."""
    headers = {"Content-Type": "text/csv; charset=utf-8", "Content-Disposition": f'attachment; filename="{file_name}"'}
    response = HttpResponse("\N{BYTE ORDER MARK}", headers=headers)
    writer = csv.writer(response, quoting=csv.QUOTE_ALL)
    for row in rows:
        writer.writerow(FORMULA.sub(r"\1'", one_line(cell)) for cell in row)
    return response
