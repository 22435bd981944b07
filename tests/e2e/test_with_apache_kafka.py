"""Smoke test that the application's services also work with Apache Kafka in place of tinykraft, our own broker. The soak tier
also runs all of `test_board.py` there.

`apache_kafka_board` is the whole running application. `origins_stopped` pauses the article and comment services, which own the
data, so the counts can only have come through Kafka.
"""

import pytest
from running_board import EmbeddedBoard, given_board
from waiting import wait_until

pytestmark = pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's")


def test_a_post_its_like_and_its_comment_reach_the_projections(apache_kafka_board: EmbeddedBoard) -> None:
    board = apache_kafka_board
    article_id = board.post()["id"]
    board.like(article_id, 1)
    board.comment(article_id)

    def is_shown() -> bool:
        answer = board.call("read-view", "GET", f"articles/{article_id}")
        found = answer.json()
        return answer.headers.get("X-Source") == "projection" and (found["like_count"], found["comment_count"]) == (1, 1)

    with board.origins_stopped():
        wait_until(is_shown, "the counts in read-view's projection")
    assert board.must("verify").endswith("no difference\n")
