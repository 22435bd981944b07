"""The migrations match the models and convert existing data, and the database's constraints reject invalid rows."""

import pytest
from article import services
from article.models import Article, Board, Like
from django.core.management import call_command
from django.db import IntegrityError, connection
from django.db.migrations.executor import MigrationExecutor
from servicekit.outbox.publishing import now
from servicekit.rest.identity import Caller

pytestmark = pytest.mark.usefixtures("database")


def test_no_migration_is_missing() -> None:
    call_command("makemigrations", check=True, dry_run=True, verbosity=0)


@pytest.mark.full
def test_migration_creates_a_board_for_each_board_id_in_use() -> None:
    """Every board_id in use gets a board; articles and likes stay what they were."""
    old = MigrationExecutor(connection)
    old.migrate([("article", "0001_initial")])
    apps = old.loader.project_state([("article", "0001_initial")]).apps
    rows = [(1, 1), (2, 6), (3, 7), (4, 2**63 - 1), (5, 7)]
    for article_id, board_id in rows:
        article = apps.get_model("article", "Article").objects.create(
            id=article_id, board_id=board_id, title="t", content="c", writer_id=7, created_at=now(), modified_at=now(), version=3
        )
        apps.get_model("article", "Like").objects.create(article=article, user_id=9, created_at=now())
    call_command("migrate", verbosity=0)
    names = {board.id: (board.slug, board.name_ko, board.name_en) for board in Board.objects.order_by("id")}
    assert list(names) == [1, 2, 3, 4, 5, 6, 7, 2**63 - 1]
    assert names[1] == ("free", "자유", "Free talk")
    assert names[7] == ("board-7", "게시판 7", "Board 7")
    assert list(Article.objects.order_by("id").values_list("id", "board_id")) == rows
    assert sorted(Like.objects.values_list("article_id", flat=True)) == [1, 2, 3, 4, 5]
    assert services.article_update(article_id=3, by=Caller(7, "user 7"), title="new").version == 4


def test_the_database_refuses_an_article_without_a_board() -> None:
    article = services.article_create(board_id=1, title="t", content="c", by=Caller(1, "writer"))
    with pytest.raises(IntegrityError):
        Article.objects.filter(id=article.id).update(board_id=999)


def test_the_database_refuses_a_second_like() -> None:
    article = services.article_create(board_id=1, title="t", content="c", by=Caller(1, "writer"))
    Like.objects.create(article=article, user_id=7, created_at=now())
    with pytest.raises(IntegrityError):
        Like.objects.create(article=article, user_id=7, created_at=now())


def test_the_database_refuses_a_like_of_a_missing_article() -> None:
    with pytest.raises(IntegrityError):
        Like.objects.create(article_id=5, user_id=7, created_at=now())
