"""Decides which topics a subscription covers. As in librdkafka, a name with a leading `^` is a regular expression (a pattern)."""

import re
from collections.abc import Collection


def is_pattern(name: str) -> bool:
    return name.startswith("^")


def matches(name: str, topic: str) -> bool:
    """Return whether `name` is this topic, or a pattern that matches it."""
    return name == topic or (is_pattern(name) and re.search(name, topic) is not None)


def is_unwanted_dead_letter_topic(topic: str, group: str, subscription: Collection[str]) -> bool:
    """Return whether a topic has dead letters, and only matches a pattern by accident, as `orders.shop.dlt` matches `^orders.*`.

    Reading it would handle failed events again, and give its own failures a further dead letter topic, without end. A group can
    still ask for dead letters by a topic's name, and for those of other groups by a pattern that contains "dlt".
    """
    if not topic.endswith(".dlt") or topic in subscription:
        return False
    is_asked_for = any("dlt" in name and matches(name, topic) for name in subscription)
    return topic.endswith(f".{group}.dlt") or not is_asked_for
