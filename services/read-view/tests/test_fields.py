"""Every field that `board_events.fields` declares for the lists of posts is in the projection and in the API's description.

`PostSummary` declares the fields of a list item, and POST_HEADINGS names the typed texts among them, such as the title.
`History(...).create` builds an article's creation event, `consumers.written` turns it into the stored document, and
`projection.summary` turns that into a list item.
"""

from dataclasses import replace
from typing import get_args

from board_events.fields import POST_ATTRIBUTES, POST_HEADINGS, PostSummary
from event_histories import BEGIN, History
from read_view import api, consumers, projection


def test_a_list_has_every_field() -> None:
    created = History("100", "1").create(BEGIN)
    chosen = {name: f"the {name}" for name in (*POST_HEADINGS, *POST_ATTRIBUTES)}
    summary = projection.summary("100", consumers.written({}, replace(created, data=created.data | chosen)), None)
    assert set(PostSummary.__annotations__) <= set(summary), "summary() in read-view's projection.py lacks a field"
    assert {name: summary[name] for name in chosen} == chosen


def test_the_serializer_describes_every_field() -> None:
    assert set(PostSummary.__annotations__) <= set(api.SummaryOutput().fields), "add it to SummaryOutput in read-view's api.py"


def example(name, hint):
    """Return a value of this type that is no field's default."""
    kinds = {hint, *get_args(hint)}
    if name.endswith("_at"):
        return "2026-01-02T03:04:05.000Z"
    if bool in kinds:
        return True
    return 3 if int in kinds else "7"


def test_the_comparison_with_the_article_service_keeps_every_field() -> None:
    response = {name: example(name, hint) for name, hint in PostSummary.__annotations__.items()}
    document = projection.expected(None, {"article": response | {"content": "text"}, "comments": {"withheld": True}})
    summary = projection.summary(response["id"], document, None)
    lost = [name for name in response if summary.get(name) != response[name]]
    assert not lost, f"the periodic comparison would erase {lost}; merge it in take_responses() in read-view's projection.py"
