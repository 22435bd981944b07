"""The forms with which staff reset a group's offsets and send a record."""

from typing import Any

from django import forms
from django.utils.translation import gettext_lazy as _

from board_web.learn.kafka_writes import EARLIEST, LATEST, OFFSET
from board_web.ui.forms import Form

KEY_CHARACTERS_MAX = 200
VALUE_CHARACTERS_MAX = 20_000


class ResetForm(Form):
    to = forms.ChoiceField(
        label=_("Reset to"),
        choices=[(EARLIEST, _("The start of the log")), (LATEST, _("The end of the log")), (OFFSET, _("This offset"))],
    )
    offset = forms.IntegerField(label=_("Offset"), required=False, min_value=0)

    def clean_offset(self) -> int | None:
        offset: int | None = self.cleaned_data["offset"]
        is_needed = self.cleaned_data.get("to") == OFFSET
        if is_needed and offset is None:
            raise forms.ValidationError(_("Enter an offset."))
        if not is_needed and offset is not None:
            raise forms.ValidationError(_("Choose “This offset”, or leave this field empty."))
        return offset


class VerbatimField(forms.CharField):
    """A text that is not trimmed, normalized, or cut off by the browser. Only the browser's CRLF becomes LF again."""

    def widget_attrs(self, widget: forms.Widget) -> dict[str, Any]:
        return {"spellcheck": "false", "autocapitalize": "none"}

    def to_python(self, value: Any) -> str:
        return str(value or "").replace("\r\n", "\n")


class RecordForm(Form):
    key = VerbatimField(
        label=_("Key"),
        required=False,
        max_length=KEY_CHARACTERS_MAX,
        initial="my-key",
        help_text=_("Records with the same key go to the same partition."),
    )
    value = VerbatimField(
        label=_("Value"), max_length=VALUE_CHARACTERS_MAX, initial="not an event", widget=forms.Textarea({"rows": 5})
    )
