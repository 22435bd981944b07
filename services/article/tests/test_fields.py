"""Every field that `board_events.fields` declares for a post is stored, served, published, imported and erased.

These tests fail at each step that is missing when a field is added (docs/add-a-field.md). A post is an `Article`. `Post` and
`PostSummary` declare its fields in full and in lists. POST_TEXTS are the text fields that an author writes, and POST_HEADINGS are
the short ones among them, such as the title. POST_ATTRIBUTES are the other values that an author chooses (docs/add-tags.md).

A field that is declared there is erased, exported, imported and compared. Any other new field fails the tests at the end of this
file, until it is handled by hand or listed below as an exception.
"""

from itertools import count
from typing import Any

import field_decisions
import pytest
from article import events, services
from article.api import serializers
from article.models import Article
from article.upkeep.importing import articles_import
from article.upkeep.republishing import Articles
from board_events import article as types
from board_events.catalog import CATALOG
from board_events.fields import POST_ATTRIBUTES, POST_HEADINGS, POST_TEXTS, Post, PostSummary
from django.db.migrations.loader import MigrationLoader
from service_suite import client_of
from servicekit.outbox.publishing import now
from servicekit.rest.identity import Caller
from servicekit.testing import published

JSON = "application/json"
TEXTS = {name: f"the {name}" for name in POST_TEXTS}

# The author does not choose these, or they say which post it is. They stay in an emptied post, and an import need not copy them.
SET_BY_THE_BOARD = {
    *("id", "board_id", "writer_id", "created_at", "modified_at", "version", "hidden_reason", "edited_by_staff"),
    *("locked", "pinned", "is_emptied", "Like"),
    *(field.name for field in Article._meta.fields if field.name.endswith(("_count", "_version"))),
}
# Tests of their own show what erasure and export do with these (test_polls.py, test_exporting.py).
TESTED_ELSEWHERE = {"Vote", "AnonymizedVotes"}
KEPT_WHEN_EMPTIED: set[str] = set()
NOT_EXPORTED: set[str] = set()
NOT_IMPORTED = {"poll"}  # The archive has its results as a table in the content.
NOT_COMPARED: set[str] = set()
IN_THE_LOG = {"reason"}  # The moderation log stores it.
NOT_STORED = {"article_id", "has_poll", "poll_text", "reading"}  # The API and the events derive these from stored fields.
# A valid value for each field whose type alone does not suggest one.
EXAMPLES = {"poll": {"question": "Go?", "options": ["yes", "no"], "multiple": False, "names_shown": False, "closes_at": None}}

DECLARE = "declare it in PostAttributes (or a text in PostHeadings) in libs/events/src/board_events/fields.py"
HERE = "in services/article/tests/test_fields.py"
on_sqlite = pytest.mark.parametrize("database", ["sqlite"], indirect=True)
article_ids = count(1)


def texts_in(found: dict[str, Any]) -> dict[str, Any]:
    return {name: found[name] for name in POST_TEXTS if found.get(name)}


def last_event() -> dict[str, Any]:
    """Return the data of the newest event in the outbox, the table of events for Kafka."""
    return published()[-1].data


def test_the_model_has_every_field() -> None:
    undeclared = {field.attname for field in Article._meta.fields} - set(Post.__annotations__)
    assert not undeclared, f"if the author chooses {undeclared}, {DECLARE}; otherwise declare it in Post there"
    event_fields = CATALOG[types.CREATED].schema(max(CATALOG[types.CREATED].versions))["properties"]
    inputs = {*serializers.ArticleCreateInput().fields, *serializers.ArticleUpdateInput().fields}
    missing = {*Post.__annotations__, *event_fields, *inputs} - field_decisions.stored_names(Article) - NOT_STORED - IN_THE_LOG
    assert not missing, (
        f"add {missing} to Article in services/article/src/article/models.py, or if it is derived, to NOT_STORED {HERE}"
    )


def test_an_attribute_is_empty_by_default() -> None:
    """Events and exports leave out an empty attribute, so any other default would replace it in an import."""
    assert [name for name in POST_ATTRIBUTES if getattr(Article(), name)] == [], "change the default in article's models.py"


def test_the_migrations_have_every_text() -> None:
    migrated = MigrationLoader(None).project_state().models["article", "article"].fields
    assert {*POST_TEXTS, *(field.name for field in Article._meta.fields)} <= set(migrated), "run ./board makemigrations article"


def test_the_serializers_have_every_field() -> None:
    differ = "services/article/src/article/api/serializers.py and libs/events/src/board_events/fields.py differ"
    assert set(serializers.ArticleOutput().fields) == set(Post.__annotations__), differ
    assert set(serializers.ShortItemOutput().fields) == {*PostSummary.__annotations__, "excerpt"}, differ
    for serializer in (serializers.ArticleCreateInput, serializers.ArticleUpdateInput):
        assert {*POST_TEXTS, *POST_ATTRIBUTES} <= set(serializer().fields), f"{serializer.__name__} lacks a field: {differ}"


def test_the_api_the_table_and_the_events_allow_the_same_lengths() -> None:
    for serializer, event_type in (
        (serializers.ArticleCreateInput, types.CREATED),
        (serializers.ArticleUpdateInput, types.UPDATED),
    ):
        schema = CATALOG[event_type].schema(max(CATALOG[event_type].versions))["properties"]
        for name in POST_TEXTS:
            assert serializer().fields[name].max_length == schema[name]["maxLength"], name
            assert name not in POST_HEADINGS or Article._meta.get_field(name).max_length == schema[name]["maxLength"], name


@pytest.mark.ci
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


@pytest.mark.ci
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


def chosen_by_the_author() -> set[str]:
    return field_decisions.stored_names(Article) - SET_BY_THE_BOARD - TESTED_ELSEWHERE


def new_article() -> Article:
    return Article.objects.create(id=next(article_ids), board_id=1, writer_id=5, created_at=now(), modified_at=now(), **TEXTS)


def advice(problem: str, file: str, exceptions: str) -> str:
    return (
        f"{problem}. If the author chooses the field, {DECLARE}, or handle it by hand in services/article/src/article/{file}. "
        f"Otherwise add it to SET_BY_THE_BOARD, {exceptions} or TESTED_ELSEWHERE {HERE}."
    )


@on_sqlite
def test_every_field_is_erased_or_kept_on_purpose(database: Any) -> None:
    def erase(article: Article) -> None:
        assert client_of(5).delete(f"/v1/articles/{article.id}/text").status_code == 204

    kept = field_decisions.not_erased(chosen_by_the_author() - KEPT_WHEN_EMPTIED, new_article, erase, EXAMPLES)
    assert not kept, advice(f"An emptied post keeps {kept}", "services.py (article_empty)", "KEPT_WHEN_EMPTIED")


@on_sqlite
def test_every_field_is_exported_or_left_out_on_purpose(database: Any) -> None:
    lost = field_decisions.not_exported(chosen_by_the_author() - NOT_EXPORTED, new_article, "export_articles", EXAMPLES)
    file = "management/commands/export_articles.py, and in web's exporting/spool.py and lines.py"
    assert not lost, advice(f"./board export leaves out {lost}", file, "NOT_EXPORTED")


@on_sqlite
def test_every_exported_field_is_imported_or_left_out_on_purpose(database: Any) -> None:
    def take(record: dict[str, Any]) -> Article:
        new_id = next(article_ids)
        articles_import([record | {"id": new_id}])
        return Article.objects.get(id=new_id)

    names = chosen_by_the_author() - NOT_EXPORTED - NOT_IMPORTED
    lost = field_decisions.not_imported(names, new_article, "export_articles", take, EXAMPLES)
    file = "upkeep/importing.py, and in web's importing/json_lines.py and converting.py"
    assert not lost, advice(f"./board import leaves out {lost}", file, "NOT_IMPORTED")


@on_sqlite
def test_a_repeated_key_is_refused_if_any_field_differs(database: Any) -> None:
    fields = {name: field for name, field in serializers.ArticleCreateInput().fields.items() if name not in NOT_COMPARED}
    ignored = field_decisions.not_compared(fields, client_of(5), "/v1/articles", {"board_id": "1", **TEXTS}, EXAMPLES)
    assert not ignored, (
        f"A repeated Idempotency-Key returns the first post although {ignored} differs. Either {DECLARE}, or add it to "
        f"request_data in services/article/src/article/services.py, or to NOT_COMPARED {HERE}."
    )


def test_every_event_type_is_republished_or_left_out_on_purpose() -> None:
    left_out = {types.DECIDED, types.VIEWED}  # Decisions are no state, and web republishes the views.
    lost = {name for name in CATALOG if name.startswith("article.")} - Articles.types - left_out
    assert not lost, f"a purge would drop {lost} from the log; restate it in services/article/src/article/upkeep/republishing.py"
