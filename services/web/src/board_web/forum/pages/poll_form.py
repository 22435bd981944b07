"""The fields of a poll in the form of a post. `cleaned_data` has them as one value, `poll`, in the form of the REST API."""

from datetime import datetime
from typing import Any

from board_events.fields import Poll
from board_rules.text_limits import OPTION_MAX, OPTIONS_MAX, OPTIONS_MIN, TITLE_MAX
from django import forms
from django.utils.translation import gettext_lazy as _

from board_web.shared.ui.forms import Form, TextField, WholeField

FIELDS = ("question", "options", "multiple", "names_shown", "closes_at")
TIME_INPUT = forms.DateTimeInput({"type": "datetime-local"}, "%Y-%m-%dT%H:%M")


class PollForm(Form):
    question = WholeField(label=_("Question (optional)"), max_length=TITLE_MAX, required=False)
    options = TextField(label=_("Options, one on each line"), max_length=2 * OPTIONS_MAX * OPTION_MAX, rows=4, required=False)
    multiple = forms.ChoiceField(label=_("Choices"), choices={"": _("Only one"), "1": _("Several")}, required=False)
    names_shown = forms.ChoiceField(label=_("Voters’ names"), choices={"": _("Shown"), "0": _("Hidden for good")}, required=False)
    closes_at = forms.DateTimeField(label=_("Closing time (optional)"), widget=TIME_INPUT, required=False)

    def poll_fields(self) -> list[forms.BoundField]:
        return [self[name] for name in FIELDS]

    def clean(self) -> None:
        typed = {name: self.cleaned_data.pop(name, "") for name in FIELDS}
        options = _options_in(typed["options"])
        closes_at = typed["closes_at"]
        if not (typed["question"] or options or closes_at):
            if "options" in self.data:  # Only emptied fields remove a poll, and missing ones leave it as it is.
                self.cleaned_data["poll"] = None
            return
        if not _are_valid(options):
            text = _("Enter %(min)d to %(max)d different options of at most %(length)d characters, or empty the poll's fields.")
            self.add_error("options", text % {"min": OPTIONS_MIN, "max": OPTIONS_MAX, "length": OPTION_MAX})
        self.cleaned_data["poll"] = {
            "question": typed["question"] or self.cleaned_data.get("title"),
            "options": options,
            "multiple": typed["multiple"] == "1",
            "names_shown": typed["names_shown"] != "0",
            "closes_at": closes_at.isoformat() if closes_at else None,
        }


def _options_in(text: str) -> list[str]:
    """Return the lines that are not blank, with single spaces between their words."""
    return [" ".join(line.split()) for line in text.splitlines() if line.strip()]


def _are_valid(options: list[str]) -> bool:
    if not OPTIONS_MIN <= len(options) <= OPTIONS_MAX:
        return False
    if len(set(options)) < len(options):
        return False
    return all(len(option) <= OPTION_MAX for option in options)


def initial_of(poll: Poll | None) -> dict[str, Any]:
    """Convert a stored poll to the values of the form's fields."""
    if poll is None:
        return {}
    choices = {"multiple": "1" if poll["multiple"] else "", "names_shown": "" if poll["names_shown"] else "0"}
    closes_at = poll["closes_at"] and datetime.fromisoformat(poll["closes_at"])
    return poll | choices | {"options": "\n".join(poll["options"]), "closes_at": closes_at}
