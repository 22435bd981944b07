"""Merges the topics and partitions that a message lists more than once, as Kafka does by collecting them in a map."""

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator
from operator import attrgetter
from typing import Any, TypeVar

Topic = TypeVar("Topic")
# Kafka describes a group as often as it is named. This limit keeps a short request from causing a huge response.
DESCRIPTIONS_MAX = 3


def with_few_repeats(group_ids: Iterable[str]) -> Iterator[str]:
    counts: Counter[str] = Counter()
    for group_id in group_ids:
        counts[group_id] += 1
        if counts[group_id] <= DESCRIPTIONS_MAX:
            yield group_id


def without_repeats(
    topics: Iterable[Topic],
    field: str,
    index: str,
    key: Callable[[Any], Hashable] = attrgetter("name"),
    stays: Callable[[Any], object] = lambda _: False,
) -> list[Topic]:
    """Return the first entry of each topic, changed so that its list `field` has the last entry of each of its partitions.

    `index` is the name of the field with a partition's number, and `key` identifies a topic. One without partitions is dropped.
    An entry for which `stays` is true is not replaced by a later one.
    """
    merged: dict[Hashable, tuple[Topic, dict[int, Any]]] = {}
    for topic in topics:
        entries = getattr(topic, field)
        if not entries:
            continue
        _, partitions = merged.setdefault(key(topic), (topic, {}))
        for partition in entries:
            if (number := getattr(partition, index)) not in partitions or not stays(partitions[number]):
                partitions[number] = partition
    for topic, partitions in merged.values():
        setattr(topic, field, list(partitions.values()))
    return [topic for topic, _ in merged.values()]
