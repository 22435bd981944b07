"""The board's topics and dead letter topics have distinct names that Kafka accepts."""

import re

from board_events.topics import PARTITIONS, TOPICS
from servicekit.consuming.dead_letters import dead_letter_topic


def test_the_board_has_three_topics() -> None:
    assert TOPICS == ("article-topic", "comment-topic", "user-topic")
    assert PARTITIONS == 3


def test_each_consumer_group_has_its_own_valid_dead_letter_topics() -> None:
    assert dead_letter_topic("article-topic", "read-view") == "article-topic.read-view.dlt"
    names = {dead_letter_topic(topic, group) for topic in TOPICS for group in ("popular", "read-view")}
    assert len(names) == 6
    # Kafka mixes up names that differ only in '.' and '_' in its metrics, and refuses them.
    assert len({name.replace(".", "_") for name in names}) == 6
    assert all(re.fullmatch(r"[a-zA-Z0-9._-]{1,249}", name) for name in names)
