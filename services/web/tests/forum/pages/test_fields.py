"""Every field that `board_events.fields` declares for a post or a comment is in the forms, the pages and the export.

A "text" is a field that the writer types, and a "heading" is a text that lists show too. These tests fail when a field is
declared but not handled everywhere. The export is a member's download of their data, and the console shows Kafka records.
"""

from collections.abc import Callable
from typing import Any

import pytest
from board_events import article, comment
from board_events.catalog import CATALOG
from board_events.fields import COMMENT_TEXTS, POST_ATTRIBUTES, POST_HEADINGS, POST_TEXTS, Comment, Post
from board_services import BoardServices
from board_web.club.personal import export
from board_web.forum.moderation.models import ReportedText
from board_web.forum.pages import forms
from board_web.kafka.console import contents

Join = Callable[..., Any]
TEXTS = {name: f"post-{name}-text" for name in POST_TEXTS}


def newest_schema(event_type: str) -> dict[str, Any]:
    return CATALOG[event_type].schema(max(CATALOG[event_type].versions))["properties"]


def test_the_forms_have_every_text() -> None:
    for form, names, event_type in (
        (forms.PostForm, POST_TEXTS, article.CREATED),
        (forms.CommentForm, COMMENT_TEXTS, comment.CREATED),
        (forms.CommentEditForm, COMMENT_TEXTS, comment.UPDATED),
    ):
        assert set(names) <= set(form.base_fields), f"{form.__name__} in pages/forms.py lacks a text"
        assert [form.base_fields[name].max_length for name in names] == [
            newest_schema(event_type)[name]["maxLength"] for name in names
        ]


def test_the_export_has_every_field_or_leaves_it_out_on_purpose() -> None:
    left_out = {"writer_id", "version", "locked", "pinned", "has_poll", "is_emptied"}
    # An added count and its version are not the member's data.
    left_out |= {name for name in Post.__annotations__ if name.endswith(("_count", "_version"))} - {"like_count"}
    advice = (
        "in services/web/src/board_web/club/personal/export.py, or leave it out in services/web/tests/forum/pages/test_fields.py"
    )
    assert set(Post.__annotations__) - {*export.POST, *POST_ATTRIBUTES} == left_out, f"add the new field to POST {advice}"
    left_out = {"writer_id", "version", "depth", "deleted"}
    assert set(Comment.__annotations__) - set(export.COMMENT) == left_out, f"add the new field to COMMENT {advice}"


def test_the_console_knows_every_field_of_a_text() -> None:
    """A field that PUBLIC lacks is shown only to staff, which is safe. One that users write must also be in WRITTEN."""
    for event_type in (article.CREATED, article.UPDATED, comment.CREATED, comment.UPDATED):
        declared = set(newest_schema(event_type))
        written = declared & {*POST_TEXTS, *POST_ATTRIBUTES, *COMMENT_TEXTS}
        assert written <= set(contents.PUBLIC[event_type]) <= declared, "see PUBLIC in console/contents.py"
        assert written <= set(contents.WRITTEN), "see WRITTEN in console/contents.py"


@pytest.mark.ci
def test_the_page_of_a_post_shows_every_text(guest: Any, services: BoardServices) -> None:
    of_comment = {name: f"comment-{name}-text" for name in COMMENT_TEXTS}
    post = services.article(**TEXTS)
    services.comment(post["id"], **of_comment)
    shown = guest.get(f"/a/{post['id']}").text
    assert [text for text in (*TEXTS.values(), *of_comment.values()) if text not in shown] == [], "see pages/article.html"


@pytest.mark.ci
def test_a_list_shows_every_heading(guest: Any, services: BoardServices) -> None:
    services.article(**TEXTS)
    shown = guest.get("/b/free").text
    assert [name for name in POST_HEADINGS if TEXTS[name] not in shown] == [], "see pages/_row.html"


@pytest.mark.ci
def test_every_text_is_sent_offered_for_editing_and_copied_into_a_report(join: Join, services: BoardServices) -> None:
    author = join("minji")
    assert author.post("/b/free/new", board="free", **TEXTS).status == 303
    (post,) = services.now.articles.values()
    assert {name: post[name] for name in POST_TEXTS} == TEXTS
    form = author.get(f"/a/{post['id']}/edit").html
    assert [text for text in TEXTS.values() if text not in form] == []
    join("junho").post(f"/report/article/{post['id']}", reason="spam")
    copy = " ".join(ReportedText.objects.values_list("title", "content").get())
    assert [text for text in TEXTS.values() if text not in copy] == []
