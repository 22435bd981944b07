"""The fields in which members choose their notifications by mail."""

from django import forms
from django.conf import settings
from django.utils.translation import gettext_lazy as _

from board_web.base.site import mode
from board_web.forum.mail.models import Frequency
from board_web.shared.ui.forms import Form

FREQUENCIES = [(Frequency.AT_ONCE, _("At once")), (Frequency.DAILY, _("Once a day, at 8:00")), (Frequency.NEVER, _("Never"))]
KINDS = [(True, _("Staff notices, replies and mentions")), (False, _("All notifications"))]


class SubscriptionForm(Form):
    frequency = forms.ChoiceField(
        label=_("Send e-mail"), choices=FREQUENCIES, help_text=_("What you have already read on the board is not sent.")
    )
    is_limited = forms.NullBooleanField(label=_("What to send"), widget=forms.Select(choices=KINDS))
    language = forms.ChoiceField(label=_("Language"), choices=settings.LANGUAGES)


def offer() -> forms.ChoiceField:
    """Return the choice that stands beside a member's first address. In a club, mail is preselected."""
    first = Frequency.AT_ONCE if mode.kafka_is_for_staff() else Frequency.NEVER
    return forms.ChoiceField(label=_("Mail me notices, replies and mentions"), choices=FREQUENCIES, required=False, initial=first)
