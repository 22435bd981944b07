"""Tests of `viewer_count`: the different people other than the author who have opened a post, and what Valkey keeps of them."""

import hashlib
from collections.abc import Callable, Iterator
from datetime import timedelta
from itertools import count
from types import SimpleNamespace
from typing import Any

import pytest
from board_web.base.valkey_names import PAGES_OPEN
from board_web.forum.counting import reading, valkey, viewers, writing
from board_web.forum.counting.importing import views_import
from board_web.forum.counting.models import Views
from board_web.republishing import ViewCounts
from board_web.shared.live import presence
from django.db import transaction
from django.test import RequestFactory
from peers.valkey import ValkeyServer
from redis import Redis
from rest_framework.exceptions import ValidationError
from servicekit.ids import first_imported_id
from servicekit.outbox.publishing import now
from servicekit.testing import published
from servicekit.upkeep.republishing.tables import Logged
from waiting import wait_until

pytestmark = pytest.mark.ci
AUTHOR = 7
visits = count()


@pytest.fixture
def client(database: Any, server: ValkeyServer, settings: Any) -> Iterator[Redis]:
    settings.VALKEY_URL = server.url
    with valkey.connect() as found:
        found.flushall()
        yield found


@pytest.fixture
def visit(client: Redis) -> Callable[..., None]:
    """Return a function that opens a post, ten minutes after the last visit. Two replicas of web take turns."""
    replicas = reading.Readers(), reading.Readers()

    def open_post(post: int, user_id: int | None = None, address: str = "10.0.0.1") -> None:
        for key in client.keys("board_web:seen:*"):
            client.delete(key)
        number = next(visits)
        request = RequestFactory(headers={"User-Agent": f"Browser {number}"}).get("/", REMOTE_ADDR=address)
        request.user = SimpleNamespace(id=user_id)
        replicas[number % 2].reads(request, post, str(AUTHOR))
        wait_until(writing.make_view_counter().write_batch, "the view to arrive")

    return open_post


def post_of_age(days: float) -> int:
    return first_imported_id(now() - timedelta(days=days))


def see(client: Redis, post: int, *people: int) -> None:
    """Count one view by each person, and store them."""
    for person in people:
        valkey.see(client, post, f"visit {next(visits)}", viewer=hashlib.sha256(str(person).encode()).hexdigest())
    writing.make_view_counter().write_batch()


def last_counts() -> tuple[int, int | None]:
    data = published()[-1].data
    return data["view_count"], data.get("viewer_count")


def republished(post: int) -> list[int | None]:
    with transaction.atomic():
        return [event.data.get("viewer_count") for event in ViewCounts().restate({post: Logged(ViewCounts(), {})})]


def test_a_member_and_a_network_count_once_and_the_author_never(visit: Callable[..., None]) -> None:
    post = post_of_age(0)
    for _ in range(2):
        visit(post, AUTHOR)
    assert last_counts() == (2, 0)
    for address in ("10.0.0.1", "10.0.0.2"):
        visit(post, 8, address)
    assert last_counts() == (4, 1)
    for address in ("10.0.0.1", "10.0.0.1", "2001:db8::1", "2001:db8::2"):
        visit(post, address=address)
    assert last_counts() == (8, 3)


def test_valkey_has_nothing_that_links_two_posts_of_one_reader(client: Redis, visit: Callable[..., None], settings: Any) -> None:
    def kept_after_reading(post: int) -> set[str]:
        visit(post)
        markers = {key.rpartition(":")[2] for key in client.keys("board_web:seen:*")}
        return markers | client.smembers(f"board_web:viewers:{post}")

    post = post_of_age(1)
    first, second = kept_after_reading(post), kept_after_reading(post_of_age(2))
    client.flushall()
    settings.SECRET_KEY = "another key"
    assert len(first | second | kept_after_reading(post)) == 9


def test_viewers_are_kept_until_the_post_is_30_days_old(client: Redis) -> None:
    young, old = post_of_age(29), post_of_age(30)
    see(client, young, 1)
    assert 23 * 3600 < client.ttl(f"board_web:viewers:{young}") <= 24 * 3600
    see(client, old, 1)
    assert last_counts() == (1, None) and not client.exists(f"board_web:viewers:{old}")
    assert all(client.ttl(key) > 0 for key in client.keys("*"))
    assert not client.keys("board_web:views:*")


@pytest.mark.full
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_small_audience_is_exact_and_a_large_one_is_bounded(client: Redis) -> None:
    post = post_of_age(29)
    key = f"board_web:viewers:{post}"
    see(client, post, *range(viewers.EXACT_MAX), *range(10))
    assert last_counts() == (viewers.EXACT_MAX + 10, viewers.EXACT_MAX)
    assert client.memory_usage(key) < 6000
    see(client, post, *range(4000))
    _, estimate = last_counts()
    assert estimate == pytest.approx(4000, rel=0.03)
    see(client, post, *range(0, 4000, 40))
    assert last_counts()[1] == estimate
    assert client.memory_usage(key) < 17_000 and 0 < client.ttl(key) <= 24 * 3600


@pytest.mark.parametrize("limit", ["POSTS_MAX", "LOW_MEMORY_POSTS_MAX"])
def test_beyond_the_limit_the_oldest_post_is_forgotten_and_counts_nobody_again(
    client: Redis, settings: Any, monkeypatch: pytest.MonkeyPatch, limit: str
) -> None:
    settings.LOW_MEMORY = limit == "LOW_MEMORY_POSTS_MAX"
    monkeypatch.setattr(viewers, limit, 2)
    oldest, *newer = map(post_of_age, (3, 2, 1))
    for post in (oldest, *newer, oldest):
        see(client, post, 1)
    assert last_counts() == (2, 1)
    assert set(client.keys("board_web:viewers:*")) == {f"board_web:viewers:{post}" for post in newer}


def test_losing_valkey_keeps_the_count_and_may_count_a_reader_again(client: Redis) -> None:
    post = post_of_age(0)
    see(client, post, 1, 2)
    client.flushall()
    see(client, post, 1)
    assert last_counts() == (3, 3)


def test_a_batch_that_is_taken_twice_adds_its_viewers_once(client: Redis) -> None:
    post = post_of_age(0)
    for _ in range(3):
        valkey.see(client, post, f"visit {next(visits)}", viewer="ab")
    writing.write(valkey.take(client))  # The worker is killed before it drops the batch.
    see(client, post, 1)
    see(client, post)
    assert last_counts() == (4, 2)


def test_a_post_with_views_from_before_the_upgrade_never_gets_the_field(client: Redis) -> None:
    post = post_of_age(1)
    Views.objects.create(article_id=post, view_count=24, view_version=3)
    see(client, post, 1, 2)
    assert last_counts() == (26, None)
    assert republished(post) == [None]


@pytest.mark.parametrize("viewer", [None, "ab"])
def test_a_republish_has_the_count(client: Redis, viewer: str | None) -> None:
    post = post_of_age(0)
    valkey.see(client, post, "reader", viewer=viewer)
    see(client, post)
    assert republished(post) == [1 if viewer else 0]


def test_an_import_may_give_the_viewers_and_later_ones_are_added(client: Redis) -> None:
    post = post_of_age(1)
    record = {"article_id": str(post), "view_count": 5, "counted_at": now()}
    with pytest.raises(ValidationError, match="must not exceed view_count, which is 5"):
        views_import([record | {"viewer_count": 6}])
    views_import([record | {"viewer_count": 3}])
    see(client, post, 1)
    assert last_counts() == (6, 4)


def test_viewers_are_counted_while_a_page_is_open(client: Redis) -> None:
    client.set(PAGES_OPEN, "", ex=presence.TTL_SECONDS)
    see(client, post_of_age(0), 1, 2)
    assert last_counts() == (2, 2)


@pytest.mark.parametrize("command", [("SET", ""), ("ZADD", 1, "board_web:viewers:1")], ids=["string", "sorted set"])
def test_the_key_that_two_features_shared_in_1_4_0_has_no_effect(client: Redis, command: tuple[Any, ...]) -> None:
    client.execute_command(command[0], "board_web:viewers", *command[1:])
    see(client, post_of_age(0), 1, 2)
    assert last_counts() == (2, 2)
