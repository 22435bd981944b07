"""Posts on private boards are left out of read-view's responses, even before the event of a move has arrived.

`reading.set` takes effect at once, while the projection (read-view's copy in Valkey) changes only by the events given to
`feed.deliver`. The service key is a secret with which services read from each other.
"""

from typing import Any

import pytest
from django.test import Client
from event_histories import History
from fake_owners import FakeOwners
from noted_versions import notes
from private_reading import Reading, reading
from read_view.projection import SORTS
from reading_suite import Feed
from service_suite import client_of
from servicekit.projections.projecting import configured_projection
from servicekit.projections.store import ProjectionStore
from servicekit.rest import service_key

__all__ = ["notes", "reading"]
pytestmark = [pytest.mark.ci, pytest.mark.usefixtures("notes")]


@pytest.fixture(autouse=True)
def _posts(reading: Reading, feed: Feed, store: ProjectionStore, no_owner: None) -> None:
    """Create the posts 90 to 119. The last digit of the id decides the board, and most are on the board for staff."""
    posts = [History(str(number), "1231444444"[number % 10]) for number in range(90, 120)]
    for post in posts:
        feed.deliver(post.create(), *(post.like() for _ in range(int(post.article_id) % 3)))
    feed.deliver(posts[0].pin(), posts[9].pin(), posts[3].comment())
    store.mark_ends(configured_projection().partitions)  # The consumer counts as caught up.
    reading.set(
        boards={1: "everybody", 2: "everybody", 3: "members", 4: "staff"},
        posts={post.article_id: post.board_id for post in posts},
    )


def listed(client: Client, **query: Any) -> Any:
    return client.get("/v1/articles", {"page_size": 100, **query}).json()


@pytest.mark.parametrize("sort", SORTS)
def test_pages_are_full_and_in_order_when_most_posts_are_private(sort: str) -> None:
    everything = listed(client_of(9, staff=True), sort=sort)["items"]
    assert len(everything) == 30
    for client, boards in ((Client(), "12"), (client_of(7), "123")):
        expected, cursor = [item for item in everything if item["board_id"] in boards], ""
        for number, first in enumerate(range(0, len(expected), 4), start=1):
            page = listed(client, sort=sort, page_size=4, cursor=cursor)
            assert (page["items"], page["total"]) == (expected[first : first + 4], len(expected))
            assert page == listed(client, sort=sort, page_size=4, page=number)
            cursor = page["next_cursor"]
        assert cursor is None


def test_private_board_looks_like_one_that_does_not_exist(reading: Reading) -> None:
    assert listed(Client(), board_id=4) == listed(Client(), board_id=44)
    reading.set(boards={1: "staff", 2: "members"})
    assert (listed(Client())["items"], listed(Client())["total"]) == ([], 0)


def test_move_to_a_private_board_applies_before_its_event_arrives(reading: Reading) -> None:
    assert Client().get("/v1/articles/90").status_code == 200
    reading.set(posts={90: 4})
    assert Client().get("/v1/articles/90").status_code == 404
    for query in ({}, {"board_id": 1}, {"ids": "90,91"}):
        page = listed(Client(), **query)
        assert "90" not in [item["id"] for item in page["items"] + page.get("pinned", [])]
        assert page["total"] == len(page["items"]) > 0


def test_audiences_of_a_lists_posts_are_looked_up_once_for_all_readers(reading: Reading) -> None:
    for client in (client_of(7), client_of(8), Client()):
        listed(client)
    assert reading.asked.count("reading/articles") == 1


def test_valid_service_key_reads_everything_and_an_invalid_one_nothing(reading: Reading) -> None:
    assert Client(headers={service_key.HEADER: "wrong"}).get("/v1/articles").status_code == 503
    assert Client(headers={service_key.HEADER: ""}).get("/v1/articles").status_code == 401
    reading.set(site="members")
    assert Client().get("/v1/articles").status_code == 401
    assert listed(Client(headers=service_key.headers()))["total"] == 30


def test_writers_list_and_total_come_from_the_article_service_with_the_readers_token(owners: FakeOwners) -> None:
    """The projection's total would tell how many private posts the writer has."""
    readable = History("90")
    readable.create()
    owners.know(readable)
    page = client_of(7).get("/v1/writers/5/articles").json()
    assert ([item["id"] for item in page["items"]], page["total"]) == (["90"], 1)
    paths_with_token = {request.path for request in owners.requests if "Bearer " in (request.authorization or "")}
    assert paths_with_token >= {"/v1/articles/slice", "/v1/articles/total"}


def test_writers_total_leaves_out_an_emptied_post_that_the_list_leaves_out(feed: Feed, owners: FakeOwners) -> None:
    kept, emptied = History("90"), History("91", "2")
    kept.create()
    emptied.create()
    emptying = emptied.update()
    emptying.data["is_emptied"] = True
    feed.deliver(emptying)
    owners.know(kept, emptied)
    page = client_of(7).get("/v1/writers/5/articles").json()
    assert ([item["id"] for item in page["items"]], page["total"]) == (["90"], 1)
