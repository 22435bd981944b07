"""Before an author's deletion of an article, the article service closes its thread, so that no comment goes with it."""

from typing import Any

import pytest
from comment import services
from comment.articles import ArticleGone
from comment.models import Comment, Thread
from django.db.models import F
from django.test import Client
from service_suite import client_of
from servicekit.rest import service_key
from servicekit.rest.identity import Caller

ARTICLE, AUTHOR, OTHER = 100, 5, 7
PATH = f"/v1/internal/articles/{ARTICLE}/closed?writer_id={AUTHOR}"


def write(writer_id: int, parent_id: int | None = None) -> Comment:
    return services.comment_create(article_id=ARTICLE, parent_id=parent_id, content="A comment", writer_id=writer_id)


def delete(comment: Comment) -> None:
    services.comment_delete(comment_id=comment.id, by=Caller(comment.writer_id, name="", is_staff=False))


def close() -> bool:
    return Client().put(PATH, headers=service_key.headers()).json()["is_closed"]


def test_closed_thread_refuses_a_comment_that_was_under_way_and_opens_again_later(database: Any) -> None:
    assert close()
    with pytest.raises(ArticleGone):
        write(OTHER)
    Thread.objects.update(closed_at=F("closed_at") - services.CLOSED_FOR)
    assert write(OTHER).writer_id == OTHER


def test_own_and_deleted_comments_do_not_keep_a_thread_open(database: Any) -> None:
    others = write(OTHER)
    write(AUTHOR, others.id)
    delete(others)
    assert close()


def test_hidden_reply_to_a_deleted_comment_of_the_author_keeps_a_thread_open(database: Any) -> None:
    own = write(AUTHOR)
    reply = write(OTHER, own.id)
    delete(own)
    Comment.objects.filter(id=reply.id).update(hidden_reason="rude")
    assert not close()
    assert Comment.objects.get(id=reply.id).content == "A comment"
    assert write(OTHER).writer_id == OTHER


def test_every_comment_keeps_a_thread_open_if_no_writer_is_named(database: Any) -> None:
    path, own = PATH.partition("?")[0], write(AUTHOR)
    assert Client().put(path, headers=service_key.headers()).json() == {"is_closed": False}
    delete(own)
    assert Client().put(path, headers=service_key.headers()).json() == {"is_closed": True}
    with pytest.raises(ArticleGone):
        write(AUTHOR)


def test_only_a_service_closes_a_thread(database: Any) -> None:
    for client in (Client(), client_of(AUTHOR), client_of(6, staff=True)):
        assert client.put(PATH, headers={service_key.HEADER: "guessed"}).status_code == 403
    assert not Thread.objects.exists()
