"""A form that is sent again does not bring back a deleted text, but its author can post the same words on purpose."""

import re
import uuid
from collections.abc import Callable
from functools import partial

import pytest
from board_services import BoardServices
from page_visitor import Visitor

pytestmark = pytest.mark.ci
KEY = "0b5f1f64-6d0c-4a4e-9d3b-0f2f4c0e7a11"


def test_deleted_post_returns_only_with_the_key_of_the_new_form(join: Callable[..., Visitor], services: BoardServices) -> None:
    minji = join("minji", language="en")
    send = partial(minji.post, "/b/free/new", board="free", title="Rota", content="April")
    minji.post(f"{send(key=KEY).location}/delete")
    for _ in range(2):
        page = send(key=KEY)
        assert "it has been deleted" in page.text and "April</textarea>" in page.html
    assert not services.now.articles
    (new_key,) = re.findall(r'name="key" value="([^"]+)"', page.html)
    assert send(key=new_key).status == 303 and len(services.now.articles) == 1


def test_deleted_comment_returns_only_from_another_form(join: Callable[..., Visitor], services: BoardServices) -> None:
    article_id = services.article()["id"]
    send = partial(join("minji", language="en").post, f"/a/{article_id}/comments", f"/a/{article_id}", content="April")
    send(key=KEY)
    thread = services.now.comments[article_id]
    thread[0]["deleted"] = True
    assert "it has been deleted" in send(key=KEY).text and len(thread) == 1
    new_key = uuid.uuid4()
    assert [send(key=new_key).status for _ in range(2)] == [303, 303]
    assert [comment["deleted"] for comment in thread] == [True, False]
