"""Emptying an article erases its title and content, but keeps the row so that its comments stay readable.

`DELETE /v1/articles/ID/text` empties an article. That also unpins it, but leaves it locked. `client_of(id)` is a test client with
that user's token. `OutboxEvent` has the events that wait to be sent to Kafka. The sample texts mean "title" and "body".
"""

from typing import Any

from article.models import Article
from service_suite import client_of
from servicekit.envelope import decode
from servicekit.outbox.models import OutboxEvent

JSON = "application/json"


def test_only_the_author_can_empty_an_article_and_a_repeat_changes_nothing(database: Any) -> None:
    author, staff = client_of(5), client_of(6, staff=True)
    written = author.post("/v1/articles", {"board_id": "1", "title": "제목", "content": "본문"}, JSON).json()
    path = f"/v1/articles/{written['id']}"
    for decision in ("locked", "pinned"):
        assert staff.put(f"{path}/{decision}", {}, JSON).status_code == 200
    OutboxEvent.objects.all().delete()
    # Another member and staff are refused. The author's second request succeeds, but adds no version and no event.
    assert [client.delete(f"{path}/text").status_code for client in (client_of(7), staff, author, author)] == [403, 403, 204, 204]
    assert Article.objects.values_list("title", "content", "version", "locked", "pinned").get() == (
        "[deleted]",
        "",
        2,
        True,
        False,
    )
    updated, moderated = (decode(bytes(row.value)).data for row in OutboxEvent.objects.order_by("id"))
    assert (updated["title"], updated["content"], updated["version"], moderated["pinned"]) == ("[deleted]", "", 2, False)
    assert author.delete("/v1/articles/1/text").status_code == 404


def test_emptying_an_article_again_keeps_a_pin_that_staff_have_set_since(database: Any) -> None:
    author, staff = client_of(5), client_of(6, staff=True)
    written = author.post("/v1/articles", {"board_id": "1", "title": "제목", "content": "본문"}, JSON).json()
    path = f"/v1/articles/{written['id']}"
    assert author.delete(f"{path}/text").status_code == 204
    assert staff.put(f"{path}/pinned", {}, JSON).status_code == 200
    assert author.delete(f"{path}/text").status_code == 204
    assert staff.get(path).json()["pinned"] is True
