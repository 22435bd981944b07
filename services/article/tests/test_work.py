"""Holds the number of SQL statements of the most frequent requests."""

import pytest
from article import services
from article.models import Board
from service_suite import client_of
from servicekit.rest.identity import Caller
from statements import statements_of

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]


@pytest.mark.parametrize("reading", ["everybody", "staff"])
@pytest.mark.parametrize(
    ("method", "path", "count"),
    [("post", "articles", 6), ("put", "articles/{}/likes/me", 7), ("get", "articles/access?ids={}", 2)],
)
def test_statements_of_a_request(method: str, path: str, count: int, reading: str) -> None:
    """With a board for staff, a member's requests have to be checked, and that costs nothing more."""
    Board.objects.filter(id=2).update(reading=reading)
    article = services.article_create(board_id=1, title="t", content="c", by=Caller(1, "writer"))
    body = (
        {"data": {"board_id": "1", "title": "t", "content": "c"}, "content_type": "application/json"} if method == "post" else {}
    )
    responses = []
    sent = statements_of(lambda: responses.append(getattr(client_of(7), method)(f"/v1/{path.format(article.id)}", **body)))
    assert responses[0].status_code in (200, 201)
    assert len(sent) == count, sent
