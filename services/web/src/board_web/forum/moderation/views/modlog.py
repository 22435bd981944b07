"""The public moderation log page. It leaves out decisions about posts that the reader may not read.

Each service stores its own decisions. Their ids increase with time, so the logs are merged by id, and one id is the cursor for
all. A decision has only ids: names are added here, and titles are not shown, because they may have been hidden or deleted.
"""

from functools import partial
from typing import cast

from board_rules.decisions import log
from board_rules.decisions.api import DecisionOutput
from django.conf import settings
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import render
from django.utils.translation import gettext_lazy as _
from django.views.decorators.http import require_safe
from servicekit.rest.fields import parse_id

from board_web.forum.moderation.subjects import address_of
from board_web.shared.clients import reader
from board_web.shared.clients.board import Json
from board_web.shared.clients.http import ask, part, part_or_none
from board_web.shared.clients.schemas import Decision
from board_web.shared.ui import people

ROWS = 40
ACTIONS = {
    (log.ARTICLE, "hide"): _("Post hidden"),
    (log.ARTICLE, "restore"): _("Post shown again"),
    (log.ARTICLE, "lock"): _("Post locked"),
    (log.ARTICLE, "unlock"): _("Post unlocked"),
    (log.ARTICLE, "pin"): _("Post pinned"),
    (log.ARTICLE, "unpin"): _("Post unpinned"),
    (log.ARTICLE, "move"): _("Post moved"),
    (log.ARTICLE, "edit"): _("Post edited"),
    (log.ARTICLE, "delete"): _("Post deleted"),
    (log.ARTICLE, "dismiss"): _("Reports about a post dismissed"),
    (log.COMMENT, "dismiss"): _("Reports about a comment dismissed"),
    (log.COMMENT, "hide"): _("Comment hidden"),
    (log.COMMENT, "restore"): _("Comment shown again"),
    (log.COMMENT, "edit"): _("Comment edited"),
    (log.COMMENT, "delete"): _("Comment deleted"),
    (log.USER, "suspend"): _("Account suspended"),
    (log.USER, "unsuspend"): _("Suspension lifted"),
    (log.USER, "grant_staff"): _("Made staff"),
    (log.USER, "revoke_staff"): _("No longer staff"),
    (log.USER, "remove_articles"): _("All posts removed"),
    (log.USER, "remove_comments"): _("All comments removed"),
    (log.USER, "remove_likes"): _("All likes removed"),
    (log.USER, "remove_votes"): _("All votes removed"),
    (log.USER, "approve"): _("Account approved"),
    (log.USER, "rename"): _("Name changed"),
    (log.USER, "clear_profile"): _("Profile cleared"),
    (log.USER, "reset_link"): _("Link for a new password made"),
    (log.USER, "give_texts"): _("Imported texts given"),
    (log.USER, "take_back_texts"): _("Imported texts taken back"),
    (log.USER, "download_backup"): _("Backup downloaded"),
    (log.USER, "delete_account"): _("Account deleted"),
}


@require_safe
def show(request: HttpRequest) -> HttpResponse:
    before = parse_id(request.GET.get("before"))
    if before is None and request.GET.get("before"):
        raise Http404
    # `part` starts a request in a thread. `part_or_none` waits for it, and returns None if that service is down.
    futures = [part(partial(_newest_of, url, before)) for url in (settings.ARTICLE_URL, settings.COMMENT_URL)]
    readable, _next_id = log.readable_page(reader.scope(), before_id=before, size=ROWS + 1)  # An extra row shows that more exist.
    own_log = [cast("Decision", DecisionOutput(decision).data) for decision in readable]  # In the other services' format.
    logs = [own_log, *map(part_or_none, futures)]
    decisions = sorted((decision for page in logs for decision in page or []), key=lambda decision: -int(decision["id"]))
    entries = [_entry(decision) for decision in decisions[:ROWS]]
    people.add_names(person for entry in entries for person in (entry["staff"], entry["person"]) if person)
    context = {"entries": entries, "is_partial": None in logs, "older": entries[-1]["id"] if len(decisions) > ROWS else None}
    return render(request, "moderation/modlog.html", context)


def _newest_of(url: str, before: int | None) -> list[Decision]:
    items: list[Decision] = ask("GET", f"{url}/v1/decisions", query={"cursor": before, "page_size": ROWS + 1}).body["items"]
    return items


def _entry(decision: Decision) -> Json:
    """Build the template's entry for a decision. An unknown action from a later release is shown by its name."""
    kind, action = decision["kind"], decision["action"]
    has_page = kind in (log.ARTICLE, log.COMMENT) and action != "delete"
    return {
        **decision,
        "what": ACTIONS.get((kind, action), action),
        "address": address_of(kind, decision["subject_id"]) if has_page else None,
        "staff": {"writer_id": decision["staff_id"]} if decision["staff_id"] else None,  # `add_names` looks up `writer_id`.
        "person": {"writer_id": decision["subject_id"]} if kind == log.USER else None,
    }
