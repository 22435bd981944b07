"""The headline and the link of a notification, shared by the page and by mail."""

from board_rules.decisions import log
from django.utils.translation import gettext as _
from django.utils.translation import ngettext

from board_web.clients.schemas import Notification
from board_web.moderation.views.modlog import ACTIONS
from board_web.ui.reversing import cached_reverse


def headline(item: Notification) -> str:
    """Return the translated headline. An unknown kind or action from a later release is shown by its name."""
    count = item["count"]
    by_kind = {
        "comment": ngettext("%(count)d comment on your post", "%(count)d comments on your post", count),
        "reply": ngettext("%(count)d reply to you", "%(count)d replies to you", count),
        "mention": ngettext("%(count)d mention of you", "%(count)d mentions of you", count),
        "thread": ngettext("%(count)d comment on a post you follow", "%(count)d comments on a post you follow", count),
        "post": _("New post on a board you follow"),
        "notice": _("Notice from staff"),
        "report": ngettext("%(count)d new report", "%(count)d new reports", count),
        "applicant": ngettext("%(count)d account waits for approval", "%(count)d accounts wait for approval", count),
    }
    if item["kind"] in by_kind:
        return by_kind[item["kind"]] % {"count": count}
    # Any other notification is about a moderation decision, and gets the label that the moderation log uses.
    about = log.COMMENT if item["comment_id"] else log.ARTICLE if item["article_id"] else log.USER
    return _("Staff: %(decision)s") % {"decision": ACTIONS.get((about, item["action"]), item["action"] or item["kind"])}


def address_of(item: Notification, comment_id: str | None) -> str | None:
    """Return the path that a notification links to, or None if there is nothing to show, as after a deletion."""
    if item["kind"] == "report":
        return cached_reverse("moderation:queue")
    if item["kind"] == "applicant":
        return f"{cached_reverse('members:list')}?show=waiting"
    if item["action"] == "delete" or item["article_id"] is None:
        return None
    return cached_reverse("pages:comment", comment_id) if comment_id else cached_reverse("pages:article", item["article_id"])
