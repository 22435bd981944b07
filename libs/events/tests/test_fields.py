"""The events have the text fields (such as title and content) that `board_events.fields` declares, and no others.

`PostTexts` and `CommentTexts` are TypedDicts of the fields that a person writes. The events call a post an article. A post's
"headings" are its short texts, such as the title, and the service read-view stores them apart from the content.
"""

import pytest
from board_events import article, catalog, comment, fields
from board_events.optional import optional_fields

TEXTS = {
    **dict.fromkeys((article.CREATED, article.UPDATED), fields.PostTexts),
    **dict.fromkeys((comment.CREATED, comment.UPDATED), fields.CommentTexts),
}


@pytest.mark.parametrize("event_type", TEXTS)
def test_the_schema_has_every_text(event_type: str) -> None:
    version = max(catalog.CATALOG[event_type].versions)
    schema, declared = catalog.schema(event_type, version), TEXTS[event_type]
    # Ids and times have a pattern.
    texts = {name for name, field in schema["properties"].items() if field.get("type") == "string" and "pattern" not in field}
    texts -= {"poll_text", *fields.POST_ATTRIBUTES}  # The former is derived from the field `poll`.
    assert texts == set(declared.__annotations__), f"declare the texts of {event_type} in fields.py, so that they are erased too"
    assert texts - set(schema["required"]) == set(optional_fields(declared)), "declare a new text as NotRequired in fields.py"


def test_an_optional_text_of_a_post_is_a_heading() -> None:
    assert set(fields.OPTIONAL_POST_TEXTS) <= set(fields.POST_HEADINGS), "read-view has only the headings and the content"


def test_an_empty_attribute_is_left_out_and_an_id_becomes_a_string(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fields, "POST_ATTRIBUTES", ("moods", "is_urgent", "stars", "place_id"))
    assert fields.post_attributes({"id": 1, "moods": [], "is_urgent": False, "stars": 0, "place_id": None}) == {}
    chosen = {"moods": ["calm"], "is_urgent": True, "stars": 3}
    assert fields.post_attributes(chosen | {"id": 1, "place_id": 7}) == chosen | {"place_id": "7"}


def test_an_empty_optional_text_is_left_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fields, "POST_TEXTS", ("title", "mood", "content"))
    monkeypatch.setattr(fields, "OPTIONAL_POST_TEXTS", ("mood",))
    plain = {"title": "t", "content": ""}
    assert fields.post_texts(plain | {"id": "1"}) == fields.post_texts(plain | {"mood": ""}) == plain
    assert fields.post_texts(plain | {"mood": "calm"}) == plain | {"mood": "calm"}
