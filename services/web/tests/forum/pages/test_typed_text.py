"""Tests of unusual text in forms and pages: overlong, decomposed (NFD), right-to-left, or with control characters.

/b/free/new is the form for a new post. The console is the set of pages that show Kafka records.
"""

import re
import unicodedata
from collections.abc import Callable

import pytest
from board_services import BoardServices
from board_web.kafka.console import contents, formatting
from board_web.kafka.console.templatetags.log import stored_text
from page_visitor import Visitor

Join = Callable[..., Visitor]


@pytest.mark.parametrize(
    ("content", "error"),
    [("가" * 65_537, "At most 65536 characters"), ("a" + "\u0301\u0316" * 20_000, "At most 30 accents")],
    ids=["characters", "marks"],  # "marks" are combining accents, here stacked on one letter.
)
def test_text_beyond_a_limit_is_kept_and_not_previewed(join: Join, content: str, error: str) -> None:
    page = join("minji", language="en").post("/b/free/new", board="free", title="a", content=content, preview="1")
    assert page.status == 422 and error in page.text and page.html.count(content) == 1


def test_decomposed_syllables_count_as_one_character(join: Join) -> None:
    # 200 characters is the limit of a title, and NFD makes each syllable three code points.
    title = unicodedata.normalize("NFD", "한" * 200)
    assert join("minji").post("/b/free/new", board="free", title=title, content="글").status == 303


def test_title_direction_is_isolated_and_bidi_overrides_are_removed(join: Join) -> None:
    minji = join("minji")
    # An Arabic title with U+202E (right-to-left override). U+2068 and U+2069 isolate the direction of the text between them.
    address = minji.post("/b/free/new", board="free", title="مرحبا \u202eabc", content="글").location
    post, rows = minji.get(address).html, minji.get("/b/free").html
    assert "<title>\u2068مرحبا abc\u2069 · " in post and '<h1 dir="auto">مرحبا abc</h1>' in post
    assert re.search('dir="auto">مرحبا abc</a>', rows) and "\u202e" not in post + rows


def test_page_rejects_a_json_body_with_415(guest: Visitor) -> None:
    answer = guest.client.post("/login", {"name": "minji"}, content_type="application/json")
    assert answer.status_code == 415 and b"application/x-www-form-urlencoded" in answer.content


def test_console_formats_only_the_shown_part_of_a_record(monkeypatch: pytest.MonkeyPatch) -> None:
    """The pieces end with an object that is no text, so formatting all of them would fail."""
    monkeypatch.setattr(formatting, "_indented", lambda text: [*text, object()])
    shown = formatting.as_json(str([*range(1000)]).encode(), contents.IN_LIST)
    assert (len(shown.text), shown.is_truncated) == (contents.SHOWN_MAX, True)
    assert stored_text("a\u202eb") == 'a<span class="token">\\u202e</span>b'


def test_stored_control_characters_are_not_shown_in_a_line(join: Join, services: BoardServices) -> None:
    minji, odd = join("minji"), "one\r\ntwo\x1b\x7f\x9b\tthree"
    post = services.article(title=odd, writer_id=minji.id)
    services.comment(post["id"], writer_id=minji.id, hidden_reason=odd)
    hidden = services.article(writer_id=minji.id, hidden_reason=odd)
    services.comment(services.article()["id"], writer_id=minji.id, content=odd)
    for path in ("/", "/b/free", f"/a/{post['id']}", f"/a/{hidden['id']}", "/u/minji", "/u/minji/comments", "/feed.atom"):
        html = minji.get(path).html
        assert "one two three" in html and not re.search("[\x1b\x7f\x9b]", html), path
