"""Console page that searches a topic. Each request is one step of `searching`, and links to the next.

`static/console/search.js` follows these links, and joins their results on one page.
"""

from datetime import datetime
from http import HTTPStatus
from typing import Any

from django import forms
from django.http import Http404, HttpRequest, HttpResponse, QueryDict
from django.shortcuts import render
from django.utils.translation import gettext_lazy as _
from tinykraft_cluster.records import FETCH_BYTES

from board_web.kafka.console import searching, snapshots
from board_web.kafka.console.access import readable
from board_web.kafka.console.backend import backend
from board_web.kafka.console.matching import Criteria
from board_web.kafka.console.record_pages import shows_raw
from board_web.kafka.console.topic_pages import Topic, topics_of
from board_web.shared.ui.forms import Form, WholeField

TEXT_MAX = 200
_NEWEST = "newest"
STEPS_MAX = 50  # The script pauses after this many steps.
BOUNDS = {
    "records": searching.RECORDS_MAX,
    "partitions": searching.PARTITIONS_MAX,
    "matches": searching.MATCHES_MAX,
    "mebibytes": FETCH_BYTES >> 20,
    "steps": STEPS_MAX,
}


class TimeField(forms.DateTimeField):
    def __init__(self, label: Any) -> None:
        widget = forms.DateTimeInput({"type": "datetime-local", "step": 1})
        messages = {"invalid": _("Enter a time such as 2026-12-25 09:30.")}
        super().__init__(label=label, required=False, widget=widget, error_messages=messages)


class SearchForm(Form):
    text = WholeField(label=_("Contains the text"), required=False, max_length=TEXT_MAX)
    key = WholeField(label=_("Exact key"), required=False, max_length=TEXT_MAX, strip=False)
    type = WholeField(label=_("Event type"), required=False, max_length=TEXT_MAX, widget=forms.TextInput({"list": "types"}))
    since = TimeField(_("Written at or after"))
    before = TimeField(_("Written before"))
    order = forms.ChoiceField(
        label=_("Begin with"), required=False, choices=[("oldest", _("The oldest record")), (_NEWEST, _("The newest record"))]
    )

    def __init__(self, data: QueryDict | None, topic: Topic) -> None:
        super().__init__(data)
        self._topic = topic
        if not backend().event_kinds:
            del self.fields["type"]

    def clean(self) -> None:
        since, before = self.cleaned_data.get("since"), self.cleaned_data.get("before")
        if since and before and before <= since:
            self.add_error("before", _("Enter a time after the start."))
        # The cursor is no field, because submitting the form begins a new search.
        cursor = self.data.get("cursor")
        try:
            self.cleaned_data["cursor"] = searching.Cursor.decode(cursor, self._topic) if cursor else searching.START
        except ValueError:
            self.add_error(None, _("This link is damaged, or the topic has been recreated. Search again."))

    def criteria(self) -> Criteria:
        data = self.cleaned_data
        return Criteria(data["key"], data.get("type", ""), data["text"], _ms(data["since"]), _ms(data["before"]))


def _ms(time: datetime | None) -> int | None:
    return None if time is None else round(time.timestamp() * 1000)


@readable
def show(request: HttpRequest, topic: str) -> HttpResponse:
    cluster = snapshots.shown(request).cluster
    topic_state = next((candidate for candidate in topics_of(cluster) if candidate.name == topic), None)
    if topic_state is None:
        raise Http404
    form, for_staff = SearchForm(request.GET or None, topic_state), shows_raw(request, topic)
    context = {
        "topic": topic,
        "form": form,
        # A topic of dead letters has the types of the topic that they come from.
        "types": sorted(name for name, kind in backend().event_kinds.items() if topic.startswith(kind.topic)),
        "bounds": BOUNDS,
        "for_staff": for_staff,
        "has_tasks": backend().has_tasks(topic),
    }
    if form.is_valid():
        cursor = form.cleaned_data["cursor"]
        newest_first = form.cleaned_data["order"] == _NEWEST
        step = searching.step(cluster, topic_state, form.criteria(), cursor, for_staff=for_staff, newest_first=newest_first)
        passed, total = searching.progress(topic_state, step.cursor, newest_first=newest_first)
        context |= {"step": step, "passed": passed, "total": total, "has_advanced": step.cursor != cursor}
        if not searching.is_finished(topic_state, step.cursor):
            context["next_cursor"] = step.cursor.encode(topic_state)
    return render(request, "console/search.html", context, status=HTTPStatus.BAD_REQUEST if form.errors else HTTPStatus.OK)
