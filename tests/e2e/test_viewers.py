"""A post's page, its cached page and the API count the same people as its viewers, and the event has their number."""

import json
import secrets

import pytest
import requests
from cached_responses import is_hit
from confluent_kafka import Consumer, TopicPartition
from running_board import ANSWER_TIMEOUT_SECONDS, EmbeddedBoard
from waiting import wait_until

pytestmark = pytest.mark.ci


def newest_counts(consumer: Consumer, post_id: str, counts: list[int]) -> list[int]:
    """Update `counts` with the views and viewers in the post's events that have arrived, and return it."""
    for record in consumer.consume(1000, 0.1):
        event = json.loads(record.value() or "{}")
        if (event.get("type"), event.get("subject")) == ("article.viewed", post_id):
            counts[:] = event["data"]["view_count"], event["data"]["viewer_count"]
    return counts


@pytest.mark.full
def test_the_author_is_no_viewer_and_a_networks_guests_are_one(own_board: EmbeddedBoard) -> None:
    web, counts = own_board.urls["web"], []

    def sign_up() -> tuple[dict[str, str], dict[str, str]]:
        account = {"name": f"reader-{secrets.token_hex(4)}", "password": "long enough to keep"}
        return account, {"Authorization": f"Bearer {own_board.ask('web', 'POST', 'accounts', account).json()['token']}"}

    def write(headers: dict[str, str]) -> str:
        body = {"board_id": "1", "title": "Who reads this?", "content": ""}
        return own_board.ask("article", "POST", "articles", body, headers=headers).json()["id"]

    def expect(post_id: str, views: int, viewers: int) -> None:
        wait_until(lambda: newest_counts(consumer, post_id, counts) == [views, viewers], f"{views} views by {viewers} viewers")

    (author, as_author), (_, as_member) = sign_up(), sign_up()
    consumer = Consumer({"bootstrap.servers": own_board.bootstrap_servers, "group.id": "viewers", "enable.auto.commit": False})
    try:
        consumer.assign([TopicPartition("article-topic", number, -2) for number in range(3)])  # -2 is the beginning.
        post_id = write(as_author)
        browser = requests.Session()
        browser.get(f"{web}/login", timeout=ANSWER_TIMEOUT_SECONDS)
        form = author | {"csrfmiddlewaretoken": next(cookie.value for cookie in browser.cookies if "csrf" in cookie.name)}
        browser.post(f"{web}/login", form, timeout=ANSWER_TIMEOUT_SECONDS).raise_for_status()
        assert f"/a/{post_id}/edit" in browser.get(f"{web}/a/{post_id}", timeout=ANSWER_TIMEOUT_SECONDS).text
        expect(post_id, 1, 0)

        def is_cached_for_a_guest() -> bool:
            prefetch = {"Sec-Purpose": "prefetch"}  # It fills the cache, and is no view.
            return is_hit(requests.get(f"{web}/a/{post_id}", headers=prefetch, timeout=ANSWER_TIMEOUT_SECONDS).headers)

        wait_until(is_cached_for_a_guest, "the page to be cached")
        requests.get(f"{web}/a/{post_id}", timeout=ANSWER_TIMEOUT_SECONDS).raise_for_status()
        expect(post_id, 2, 1)
        for headers in ({"User-Agent": "An app"}, as_member):
            own_board.ask("web", "POST", f"articles/{post_id}/views", headers=headers).raise_for_status()
        expect(post_id, 4, 2)

        post_id = write(as_author)
        own_board.ask("web", "POST", f"articles/{post_id}/views", headers=as_author).raise_for_status()
        expect(post_id, 1, 0)
    finally:
        consumer.close()
