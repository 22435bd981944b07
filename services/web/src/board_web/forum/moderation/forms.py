"""Forms for reporting a post or a comment, and for suspending an account."""

from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any

from django import forms
from django.http import QueryDict
from django.utils import timezone
from django.utils.translation import gettext_lazy as _

from board_web.forum.moderation.models import NOTE_MAX, Reason
from board_web.forum.moderation.reports import lacks_note
from board_web.shared.ui.forms import Form, LineField, ReasonForm

CHOOSE = _("Choose one of these.")


class OptionsField(forms.ChoiceField):
    """The radio buttons of _options.html. `options` maps each value to its label and a sentence that explains it."""

    def __init__(self, label: Any, options: Mapping[str, tuple[Any, Any]]) -> None:
        choices = [(value, name) for value, (name, _hint) in options.items()]
        super().__init__(label=label, choices=choices, error_messages={"invalid_choice": CHOOSE, "required": CHOOSE})
        self.options = options


class ReportForm(Form):
    reason = forms.ChoiceField(label=_("Reason"), choices=Reason.choices, error_messages={"invalid_choice": CHOOSE})
    note = LineField(label=_("Details"), max_length=NOTE_MAX, help_text=_("Only staff see your report and your name."))

    def clean_note(self) -> str:
        note: str = self.cleaned_data["note"]
        if lacks_note(self.cleaned_data.get("reason"), note):
            raise forms.ValidationError(_("Tell staff what is wrong."))
        return note


class SuspendForm(ReasonForm):
    days = forms.ChoiceField(
        label=_("Duration"),
        choices=(("1", _("1 day")), ("7", _("7 days")), ("30", _("30 days")), ("0", _("Permanent"))),
        initial="7",
        error_messages={"invalid_choice": CHOOSE, "required": CHOOSE},
    )
    remove = forms.BooleanField(
        label=_("Also remove all of its posts, comments, likes and votes. This cannot be undone."), required=False
    )

    def __init__(self, data: QueryDict | None) -> None:
        super().__init__(data, is_required=True)  # Makes the inherited `reason` field mandatory.

    def until(self) -> datetime | None:  # The end of the suspension, or None if it is permanent.
        days = int(self.cleaned_data["days"])
        return timezone.now() + timedelta(days=days) if days else None
