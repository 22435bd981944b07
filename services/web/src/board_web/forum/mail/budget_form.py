"""The form in which staff set the daily mail budget. It needs no test message, so it works while the server refuses mail."""

from typing import Any

from django import forms
from django.utils.translation import gettext_lazy as _

from board_web.forum.mail import pacing
from board_web.shared.ui.forms import Form

BUDGET_MAX = 1_000_000
_BAD_BUDGET = _("Enter a whole number from 1 to 1000000, or nothing for no limit.")


class BudgetForm(Form):
    daily_budget = forms.IntegerField(
        label=_("Mails in 24 hours"),
        help_text=_("Stay well below your provider's limit, to leave room for password resets: for example 400 of 500."),
        required=False,
        min_value=1,
        max_value=BUDGET_MAX,
        error_messages=dict.fromkeys(("invalid", "min_value", "max_value"), _BAD_BUDGET),
        widget=forms.TextInput({"inputmode": "numeric", "autocomplete": "off", "placeholder": _("No limit")}),
    )

    def __init__(self, data: Any = None) -> None:
        super().__init__(data, auto_id="mail_%s", initial={"daily_budget": pacing.daily_budget()})

    def sent_count(self) -> int:
        """For the template."""
        return pacing.sent_count()
