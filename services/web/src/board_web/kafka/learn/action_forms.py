"""The forms with which staff reset or delete a group's offsets, and send a record."""

from collections.abc import Iterable
from datetime import datetime
from typing import Any, cast

from django import forms
from django.utils.translation import gettext_lazy as _

from board_web.kafka.console.search_pages import TimeField
from board_web.kafka.learn.kafka_writes import DATETIME, EARLIEST, LATEST, OFFSET, SKIP
from board_web.shared.ui.forms import Form

KEY_CHARACTERS_MAX = 200
VALUE_CHARACTERS_MAX = 20_000
_YEARS = range(1970, 9999)  # Kafka has no earlier timestamps, and a later time may overflow when it is converted to UTC.
_NOT_OF_GROUP = _("The group has no offsets for %(value)s. Choose from the list.")


class ResetForm(Form):
    """`scopes` names the topics and partitions that can be reset alone, as TOPIC or TOPIC:PARTITION."""

    scope = forms.ChoiceField(label=_("Partitions"), required=False, error_messages={"invalid_choice": _NOT_OF_GROUP})
    to = forms.ChoiceField(
        label=_("Reset to"),
        choices=[
            (EARLIEST, _("The start of the log")),
            (LATEST, _("The end of the log")),
            (OFFSET, _("This offset")),
            (DATETIME, _("This time")),
            (SKIP, _("Skip one record")),
        ],
    )
    offset = forms.IntegerField(label=_("Offset"), required=False, min_value=0)
    time = TimeField(_("Date and time"))

    def __init__(self, *args: Any, scopes: Iterable[str] = (), **options: Any) -> None:
        super().__init__(*args, **options)
        choices = [(scope, scope.replace(":", "-")) for scope in scopes]
        cast(forms.ChoiceField, self.fields["scope"]).choices = [("", _("All partitions")), *choices]

    def clean(self) -> None:
        scope = self.cleaned_data.get("scope")
        if self.cleaned_data.get("to") == SKIP and scope is not None and ":" not in scope:
            self.add_error("scope", _("Choose the partition in which to skip a record."))

    def clean_time(self) -> datetime | None:
        time: datetime | None = self.cleaned_data["time"]
        is_needed = self.cleaned_data.get("to") == DATETIME
        if is_needed and (time is None or time.year not in _YEARS):
            raise forms.ValidationError(self.fields["time"].error_messages["invalid"])
        if not is_needed and time is not None:
            raise forms.ValidationError(_("Choose “This time”, or leave this field empty."))
        return time

    def clean_offset(self) -> int | None:
        offset: int | None = self.cleaned_data["offset"]
        is_needed = self.cleaned_data.get("to") == OFFSET
        if is_needed and offset is None:
            raise forms.ValidationError(_("Enter an offset."))
        if not is_needed and offset is not None:
            raise forms.ValidationError(_("Choose “This offset”, or leave this field empty."))
        return offset


class DeleteForm(Form):
    """Chooses one of `topics`, whose offsets are deleted, or with an empty value the whole group."""

    topic = forms.ChoiceField(label=_("What to delete"), required=False, error_messages={"invalid_choice": _NOT_OF_GROUP})

    def __init__(self, data: dict[str, Any], topics: Iterable[str]) -> None:
        super().__init__(data)
        choices = [(topic, _("The offsets for %(topic)s") % {"topic": topic}) for topic in topics]
        cast(forms.ChoiceField, self.fields["topic"]).choices = [("", _("The whole group")), *choices]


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
