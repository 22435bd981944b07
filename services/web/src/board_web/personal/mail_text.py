"""The text and headers of a mail with notifications, in the active language."""

from django.core.mail import EmailMessage
from django.urls import reverse
from django.utils.translation import gettext as _
from django.utils.translation import ngettext

from board_web import deployment
from board_web.accounts.models import User
from board_web.clients.schemas import Notification, NotificationPage
from board_web.markup import markdown
from board_web.notifications.wording import address_of, headline
from board_web.personal import mailer
from board_web.personal.models import Subscription


def message_for(subscription: Subscription, found: NotificationPage) -> EmailMessage:
    items, count = found["items"], found["unread"]
    names = dict(User.objects.filter(id__in=[one["actor_id"] for one in items if one["actor_id"]]).values_list("id", "name"))
    summary = ngettext("%(count)d new notification", "%(count)d new notifications", count) % {"count": count}
    unsubscribe = deployment.absolute(None, reverse("personal:unsubscribe", query={"key": subscription.unsubscribe_key}))
    footer = (
        "-- ",
        _("All notifications: %(link)s") % {"link": deployment.absolute(None, reverse("notifications:list"))},
        _("Choose how often you get e-mail: %(link)s") % {"link": deployment.absolute(None, reverse("personal:mail"))},
        _("Unsubscribe: %(link)s") % {"link": unsubscribe},
    )
    paragraphs = [*(_paragraph(one, names.get(int(one["actor_id"] or 0), "")) for one in items), "\n".join(footer)]
    headers = {"List-Unsubscribe": f"<{unsubscribe}>", "List-Unsubscribe-Post": "List-Unsubscribe=One-Click"}
    return mailer.compose(subscription.user, _heading(items[0]) if len(items) == 1 else summary, paragraphs, headers)


def _heading(item: Notification) -> str:
    return ": ".join(filter(None, (headline(item), item["title"])))


def _paragraph(item: Notification, writer: str) -> str:
    words = ": ".join(filter(None, (writer, markdown.excerpt(item["excerpt"] or ""))))
    path = address_of(item, item["first_comment_id"])
    lines = (_heading(item), words, item["reason"], path and deployment.absolute(None, path))
    return "\n".join(" ".join(line.split()) for line in lines if line)
