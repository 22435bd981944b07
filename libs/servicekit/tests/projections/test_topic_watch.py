"""Tests `TopicWatch`, which notices that a projection's topic is missing, has too few partitions, or was recreated.

`store` is a projection (read model) that holds the consumer's positions, the next offset to apply in each partition. A recreated
topic starts at offset 0, so its positions must be reset.
"""

from servicekit.consuming.positions import Step
from servicekit.consuming.topics import Topics
from servicekit.projections.topic_watch import TopicWatch


def test_missing_or_too_small_topic_is_reported_and_a_recreated_one_is_rewound(kafka, topic, store) -> None:
    partitions = [(topic, number) for number in range(3)]
    watch = TopicWatch(Topics(kafka.bootstrap_servers, "a test"), partitions, store)
    store.begin(partitions)
    store.skip(Step(topic, 1, 0, 5))  # Move the position of partition 1 from 0 to 5.

    def checked() -> tuple[str, int]:
        """Run the check, and return its problem ("" for none) and the position of partition 1."""
        watch.check()
        return watch.problem() or "", store.positions(partitions)[topic, 1]

    assert checked() == checked() == ("", 5)
    kafka.admin.delete_topics([topic])[topic].result(30)
    assert checked()[0].startswith(f"the topic {topic} does not exist: create it with 3 partitions")
    # The topic comes back with too few partitions, and later with enough.
    kafka.create(topic, partitions=1)
    assert checked() == (f"the topic {topic} needs 3 partitions, and has 1", 0)
    kafka.admin.delete_topics([topic])[topic].result(30)
    kafka.create(topic)
    assert checked() == ("", 0)
    # Progress in the new topic is not reset again.
    store.skip(Step(topic, 1, 0, 2))
    assert checked() == ("", 2)
