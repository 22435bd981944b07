"""The headline and the link of a notification, shared by the page and by mail."""

from board_rules.decisions import log

from board_web.forum.moderation.views.modlog import ACTIONS
from board_web.forum.notifications.kinds import kind_named
from board_web.shared.clients.schemas import Notification
from board_web.shared.ui.reversing import cached_reverse


def headline(item: Notification) -> str:
    """Return the translated headline. An unknown kind or action from a later release is shown by its name."""
    # A moderation decision gets the label that the moderation log uses.
    about = log.COMMENT if item["comment_id"] else log.ARTICLE if item["article_id"] else log.USER
    decision = ACTIONS.get((about, item["action"]), item["action"])
    return kind_named(item["kind"]).headline(item["count"]) % {"count": item["count"], "decision": decision}


def address_of(item: Notification, comment_id: str | None) -> str | None:
    """Return the path that a notification links to, or None if there is nothing to show, as after a deletion."""
    if item["kind"] == "report":
        return cached_reverse("moderation:queue")
    if item["kind"] == "applicant":
        return f"{cached_reverse('members:list')}?show=waiting"
    if item["action"] == "delete" or item["article_id"] is None:
        return None
    return cached_reverse("pages:comment", comment_id) if comment_id else cached_reverse("pages:article", item["article_id"])
