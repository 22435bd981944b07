"""The index's format version (shape): an index of an older one is rebuilt, and one of a newer one is left alone.

`store.adopt()` is the check that the worker makes at its start: it empties an index of an older shape, so that the consumer fills
it again. An emptied index has the offset 0 again.
"""

from importlib import import_module

import pytest
from board_events.fields import OPTIONAL_COMMENT_TEXTS, OPTIONAL_POST_TEXTS
from django.db import connection
from search import positions, tables
from search.engines import run
from search.tables import LIVE, OLDEST_SHAPE, SHAPE
from searching import PARTITIONS, Index
from servicekit.consuming.positions import NewerShape

pytestmark = pytest.mark.ci


def set_shape(monkeypatch: pytest.MonkeyPatch, shape: int) -> None:
    """Make the code act like a release with this shape."""
    for module in (tables, positions):
        monkeypatch.setattr(module, "SHAPE", shape)


def set_offset(offset: int) -> None:
    """Store the first partition's offset, in a table of any shape."""
    run("UPDATE live_position SET next_offset = %s WHERE topic = %s AND number = %s", [offset, *PARTITIONS[0]])


def migrate_again() -> None:
    """Recreate the tables as the first migration makes them, which is also how releases without shapes had them."""
    migration = import_module("search.migrations.0001_initial")
    with connection.schema_editor() as editor:
        migration.drop(None, editor)
        migration.create(None, editor)


def definitions() -> dict[str, object]:
    """Return the columns of the tables, without `shape`, and on SQLite also the options of the full-text index."""
    with connection.cursor() as cursor:
        describe = connection.introspection.get_table_description
        found = {table: [column for column in describe(cursor, table) if column.name != "shape"] for table in LIVE._tables}
    fts = run("SELECT sql FROM sqlite_master WHERE name = 'live_terms'") if connection.vendor == "sqlite" else None
    return found | {"fts": fts, "positions": run("SELECT topic, number FROM live_position ORDER BY 1, 2")}


def test_changing_the_tables_requires_a_new_shape(index: Index) -> None:
    today = definitions()
    migrate_again()
    assert definitions() == today or SHAPE > OLDEST_SHAPE, "the tables have changed: raise SHAPE in tables.py"


def test_the_index_of_an_earlier_release_is_kept_only_in_the_same_shape(index: Index) -> None:
    migrate_again()
    store = index.indexing.store
    set_offset(7)
    store.adopt()
    assert store.positions(PARTITIONS)[PARTITIONS[0]] == (7 if SHAPE == OLDEST_SHAPE else 0)
    article = index.write("C++ 서울")
    store.adopt()
    assert index.found("c++ 서울") == [article.article_id]


def test_an_older_shape_is_not_read_and_is_emptied(index: Index, monkeypatch: pytest.MonkeyPatch) -> None:
    index.write("서울")
    set_offset(7)
    set_shape(monkeypatch, SHAPE + 1)
    before = index.ask("서울")
    assert (before["items"], before["index"]["state"], index.entries()) == ([], "building", [])
    index.indexing.store.adopt()
    assert set(index.indexing.store.positions(PARTITIONS).values()) == {0}
    article = index.write("서울")
    index.indexing.store.adopt()
    assert index.found("서울") == [article.article_id]


def test_a_newer_shape_is_left_alone(index: Index, monkeypatch: pytest.MonkeyPatch) -> None:
    set_shape(monkeypatch, SHAPE + 1)
    index.indexing.store.adopt()
    article = index.write("서울")
    set_shape(monkeypatch, SHAPE)
    with pytest.raises(NewerShape):
        index.indexing.store.adopt()
    set_shape(monkeypatch, SHAPE + 1)
    assert index.found("서울") == [article.article_id]


@pytest.mark.parametrize(("shape", "migration"), [(1, "0002_reindex"), (2, "0003_poll_text"), (3, "0004_is_emptied")])
def test_a_small_index_of_an_older_shape_is_migrated_without_the_log(index: Index, shape: int, migration: str) -> None:
    migrate_again()
    if shape > OLDEST_SHAPE:
        run(f"ALTER TABLE live_position ADD COLUMN shape integer NOT NULL DEFAULT {shape}")
    set_offset(7)
    # Post 5, with the title "정기 모임" (regular meeting). Shape 2 also finds it without the space, and "hiking" by "hike".
    run("INSERT INTO live_entry VALUES (5, 0, 1, FALSE, 4096, 1, 1, '2026-01-01T00:00:00.000Z', '정기 모임', 'hiking')")
    if shape == 3:
        run("ALTER TABLE live_entry ADD COLUMN poll_text text")
    import_module(f"search.migrations.{migration}").reindex(None, None)
    # A project that has added a text field has another shape, which the migrations leave to the worker.
    is_converted = not OPTIONAL_POST_TEXTS and not OPTIONAL_COMMENT_TEXTS
    index.indexing.store.adopt()
    assert index.indexing.store.positions(PARTITIONS)[PARTITIONS[0]] == (7 if is_converted else 0)
    index.write("another")
    assert index.found("정기모임 hike") == (["5"] if is_converted else [])


def test_an_index_without_last_records_keeps_its_entries_and_positions(index: Index) -> None:
    article, store = index.write("서울"), index.indexing.store
    positions = store.positions(PARTITIONS)
    run("ALTER TABLE live_position DROP COLUMN last_record")
    run("UPDATE live_position SET shape = %s", [SHAPE - 1])
    import_module("search.migrations.0005_last_records").add_last_records(None, None)
    store.adopt()
    # A project that has added a text field has another shape, which the migration leaves to the worker.
    if not OPTIONAL_POST_TEXTS and not OPTIONAL_COMMENT_TEXTS:
        assert (store.positions(PARTITIONS), index.found("서울")) == (positions, [article.article_id])
    assert store.last_records(PARTITIONS) == dict.fromkeys(PARTITIONS)
    index.write("another")
