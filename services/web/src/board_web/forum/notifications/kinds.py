"""How the page and the mails present each kind of notification.

The notification service's `test_kinds.py` fails while one of its kinds is missing here, so this module imports no model.
"""

from collections.abc import Callable
from dataclasses import dataclass

from django.utils.translation import gettext as _
from django.utils.translation import ngettext


@dataclass(frozen=True, kw_only=True)
class Kind:
    """The decisions about one kind. None has a default, so that a new kind has to make them all."""

    headline: Callable[[int], str]  # Takes the size of the group. The text may have `%(count)d`.
    is_moderation: bool  # Whether one without an actor is shown with the staff's shield.
    is_in_limited_mail: bool  # Whether a member who chose "Staff notices, replies and mentions" gets it by mail.
    mail_has_text: bool  # Whether the mail has the whole post or comment, as the words of the actor.


KINDS = {
    "comment": Kind(
        headline=lambda count: ngettext("%(count)d comment on your post", "%(count)d comments on your post", count),
        is_moderation=False,
        is_in_limited_mail=True,
        mail_has_text=True,
    ),
    "reply": Kind(
        headline=lambda count: ngettext("%(count)d reply to you", "%(count)d replies to you", count),
        is_moderation=False,
        is_in_limited_mail=True,
        mail_has_text=True,
    ),
    "mention": Kind(
        headline=lambda count: ngettext("%(count)d mention of you", "%(count)d mentions of you", count),
        is_moderation=False,
        is_in_limited_mail=True,
        mail_has_text=True,
    ),
    "thread": Kind(
        headline=lambda count: ngettext(
            "%(count)d comment on a post you follow", "%(count)d comments on a post you follow", count
        ),
        is_moderation=False,
        is_in_limited_mail=False,
        mail_has_text=True,
    ),
    "post": Kind(
        headline=lambda count: _("New post on a board you follow"),
        is_moderation=False,
        is_in_limited_mail=False,
        mail_has_text=True,
    ),
    "notice": Kind(
        headline=lambda count: _("Notice from staff"),
        is_moderation=True,
        is_in_limited_mail=True,
        mail_has_text=True,
    ),
    "decision": Kind(
        headline=lambda count: _("Staff: %(decision)s"),
        is_moderation=True,
        is_in_limited_mail=False,
        mail_has_text=True,
    ),
    "report": Kind(
        headline=lambda count: ngettext("%(count)d new report", "%(count)d new reports", count),
        is_moderation=True,
        is_in_limited_mail=False,
        mail_has_text=False,
    ),
    "applicant": Kind(
        headline=lambda count: ngettext("%(count)d account waits for approval", "%(count)d accounts wait for approval", count),
        is_moderation=True,
        is_in_limited_mail=False,
        mail_has_text=False,
    ),
}


def kind_named(name: str) -> Kind:
    """Return the kind. An unknown one, as from a later release of the service, is shown by its name and claims nothing else."""
    if name in KINDS:
        return KINDS[name]
    headline = name.replace("%", "%%")
    return Kind(headline=lambda count: headline, is_moderation=False, is_in_limited_mail=False, mail_has_text=False)
