"""The migrations match the models and convert existing data, and the database's constraints reject invalid rows.

A comment's `path` is the ids of its ancestors and its own id, each as 16 hex digits, so sorting by path gives thread order.
"""

from importlib import import_module

import pytest
from comment import services
from comment.models import DEPTH_MAX, PATH_PART, Comment, Thread
from django.apps import apps
from django.core.management import call_command
from django.db import IntegrityError
from django.db.models import ProtectedError
from servicekit.outbox.publishing import now

pytestmark = pytest.mark.usefixtures("database")


def test_no_migration_is_missing() -> None:
    call_command("makemigrations", check=True, dry_run=True, verbosity=0)


def test_migration_fills_in_the_time_of_each_threads_newest_comment() -> None:
    made = [services.comment_create(article_id=article_id, parent_id=None, content="c", writer_id=1) for article_id in (7, 7, 8)]
    Thread.objects.create(article_id=9)
    Thread.objects.update(last_comment_at=None)
    import_module("comment.migrations.0003_last_comment_at").fill(apps, None)
    found = dict(Thread.objects.values_list("article_id", "last_comment_at"))
    assert found == {7: made[1].created_at, 8: made[2].created_at, 9: None}


def test_a_path_has_room_for_the_greatest_depth_and_id() -> None:
    path = f"{2**63 - 1:0{PATH_PART}x}" * DEPTH_MAX
    made = Comment.objects.create(id=1, article_id=7, path=path, content="c", writer_id=1, created_at=now())
    assert Comment.objects.get().path == path
    assert made.depth == DEPTH_MAX


def test_the_database_refuses_two_comments_with_the_same_path() -> None:
    made = services.comment_create(article_id=7, parent_id=None, content="c", writer_id=1)
    with pytest.raises(IntegrityError):
        Comment.objects.create(id=1, article_id=7, path=made.path, content="c", writer_id=1, created_at=now())


def test_row_of_a_comment_with_replies_cannot_be_deleted() -> None:
    parent = services.comment_create(article_id=7, parent_id=None, content="c", writer_id=1)
    services.comment_create(article_id=7, parent_id=parent.id, content="c", writer_id=1)
    with pytest.raises(ProtectedError):
        parent.delete()
