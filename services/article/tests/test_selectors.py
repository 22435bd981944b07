"""The read queries return the right rows, and a list takes one query however long it is."""

import pytest
from article import selectors, services
from django.db import connection
from django.test.utils import CaptureQueriesContext
from servicekit.rest.identity import Caller
from servicekit.rest.problems import NotFound

pytestmark = pytest.mark.usefixtures("database")


def make(count: int, board_id: int = 1) -> list[int]:
    return [services.article_create(board_id=board_id, title="t", content="c", by=Caller(1, "writer")).id for _ in range(count)]


def test_article_get_returns_the_article_or_raises_not_found() -> None:
    (article_id,) = make(1)
    assert selectors.article_get(article_id).id == article_id
    with pytest.raises(NotFound, match="article not found: 5"):
        selectors.article_get(5)


def test_list_starts_below_the_cursor_id_and_respects_the_limit() -> None:
    made = make(6)
    make(2, board_id=2)
    found = selectors.article_list(board_id=1, before_id=made[4], limit=3)
    assert [article.id for article in found] == [made[3], made[2], made[1]]


@pytest.mark.parametrize("count", [1, 20])
def test_a_list_is_one_query(count: int) -> None:
    make(count)
    with CaptureQueriesContext(
        connection,
    ) as queries:
        assert len(selectors.article_list(board_id=1, before_id=None, limit=50)) == count
    assert len(queries) == 1


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_list_is_read_from_the_index_of_its_board(database: object) -> None:
    """This runs only on SQLite, because PostgreSQL would not use an index for an empty table."""
    with CaptureQueriesContext(connection) as queries:
        selectors.article_list(board_id=1, before_id=100, limit=20)
    (query,) = queries
    with connection.cursor() as cursor:
        plan = "\n".join(row[-1] for row in cursor.execute(f"EXPLAIN QUERY PLAN {query['sql']}").fetchall())
    assert "USING INDEX article_board (board_id=? AND id<?)" in plan
    assert "TEMP B-TREE" not in plan  # No separate sorting step is needed.


def test_is_liked_is_true_only_for_the_user_who_liked() -> None:
    (article_id,) = make(1)
    services.like_set(article_id=article_id, user_id=7, liked=True)
    assert selectors.is_liked(article_id=article_id, user_id=7)
    assert not selectors.is_liked(article_id=article_id, user_id=8)
