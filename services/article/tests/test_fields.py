"""Every field that `board_events.fields` declares for a post is stored, served, published, imported and erased.

These tests fail at each step that is missing when a field is added (docs/add-a-field.md). A post is an `Article`. `Post` and
`PostSummary` declare its fields in full and in lists. POST_TEXTS are the text fields that an author writes, and POST_HEADINGS are
the short ones among them, such as the title.
"""

from typing import Any

import pytest
from article import events, services
from article.api import articles
from article.models import Article
from article.upkeep.importing import articles_import
from article.upkeep.republishing import Articles
from board_events import article as types
from board_events.catalog import CATALOG
from board_events.fields import POST_HEADINGS, POST_TEXTS, Post, PostSummary
from django.db.migrations.loader import MigrationLoader
from service_suite import client_of
from servicekit.envelope import decode
from servicekit.outbox.models import OutboxEvent
from servicekit.rest.identity import Caller

JSON = "application/json"
TEXTS = {name: f"the {name}" for name in POST_TEXTS}


def texts_in(found: dict[str, Any]) -> dict[str, Any]:
    return {name: found[name] for name in POST_TEXTS if found.get(name)}


def last_event() -> dict[str, Any]:
    """Return the data of the newest event in the outbox, the table of events for Kafka."""
    return decode(bytes(OutboxEvent.objects.latest("id").value)).data


def test_the_model_has_every_field() -> None:
    assert {field.attname for field in Article._meta.fields} | {"has_poll"} == set(Post.__annotations__), (
        "models.py and fields.py differ"
    )


def test_the_migrations_have_every_text() -> None:
    migrated = MigrationLoader(None).project_state().models["article", "article"].fields
    assert set(POST_TEXTS) <= set(migrated), "run manage.py makemigrations"


def test_the_serializers_have_every_field() -> None:
    assert set(articles.ArticleOutput().fields) == set(Post.__annotations__), "the API and fields.py differ"
    assert set(articles.ShortItemOutput().fields) == {*PostSummary.__annotations__, "excerpt"}, "the API and fields.py differ"
    for serializer in (articles.ArticleCreateInput, articles.ArticleUpdateInput):
        assert set(POST_TEXTS) <= set(serializer().fields), f"{serializer.__name__} in api/articles.py lacks a text"


def test_the_api_the_table_and_the_events_allow_the_same_lengths() -> None:
    for serializer, event_type in ((articles.ArticleCreateInput, types.CREATED), (articles.ArticleUpdateInput, types.UPDATED)):
        schema = CATALOG[event_type].schema(max(CATALOG[event_type].versions))["properties"]
        for name in POST_TEXTS:
            assert serializer().fields[name].max_length == schema[name]["maxLength"], name
            assert name not in POST_HEADINGS or Article._meta.get_field(name).max_length == schema[name]["maxLength"], name


@pytest.mark.full
def test_every_text_is_written_edited_and_erased(database: Any) -> None:
    author = client_of(5)
    written = author.post("/v1/articles", {"board_id": "1", **TEXTS}, JSON).json()
    assert texts_in(written) == texts_in(last_event()) == TEXTS
    path, expected = f"/v1/articles/{written['id']}", dict(TEXTS)
    for name in POST_TEXTS:
        expected[name] = f"another {name}"
        assert texts_in(author.patch(path, {name: expected[name]}, JSON).json()) == texts_in(last_event()) == expected
    assert author.delete(f"{path}/text").status_code == 204
    assert texts_in(Article.objects.values().get()) == texts_in(last_event()) == {"title": services.EMPTY_TITLE}


@pytest.mark.full
def test_every_text_is_imported_and_compared_by_a_republish(database: Any) -> None:
    """A republish compares the database with Kafka's log by the digests of "facts", so each text must affect the digest."""
    articles_import([{"id": "9", "board_id": "1", "writer_id": "5", "created_at": "2026-01-02T03:04:05Z", **TEXTS}])
    restated = events.updated(Article.objects.get()).data
    assert texts_in(last_event()) == texts_in(restated) == TEXTS
    variants = [restated, *(restated | {name: "other"} for name in POST_TEXTS)]
    assert len({Articles().fact(types.UPDATED, data).digest for data in variants}) == len(variants)


def test_undeclared_text_field_raises_type_error() -> None:
    with pytest.raises(TypeError, match="mood: not a text of a post"):
        services.article_create(board_id=1, title="t", content="c", by=Caller(1, "writer"), mood="calm")
