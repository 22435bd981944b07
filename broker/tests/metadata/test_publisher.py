"""Tests of `MetadataPublisher`: subscribers get nothing before `begin`, and then every new metadata image once and in order.

An image is an immutable view of the cluster's metadata, and a subscriber is called with the previous image and the new one.
`handle_commit(records, offset)` applies committed records that end at that offset. The tests tell images apart by the level of a
feature `f`.
"""

from tinykraft.metadata.image import MetadataImage
from tinykraft.metadata.publisher import MetadataPublisher
from tinykraft.metadata.records import NO_OP, encode_record
from tinykraft_wire.protocol.messages.metadata_records import FeatureLevelRecord


def level_records(number: int) -> list[bytes]:
    return [encode_record(FeatureLevelRecord(name="f", feature_level=number))]


def level_of(image: MetadataImage) -> int:
    return image.features.get("f", 0)


def test_commits_before_begin_are_published_as_one_image() -> None:
    publisher = MetadataPublisher()
    updates: list[tuple[int, int]] = []
    publisher.subscribe(lambda before, after: updates.append((level_of(before), level_of(after))))
    for number in (1, 2, 3):
        publisher.handle_commit(level_records(number), number)
    publisher.handle_leader_change(1, 1)
    assert updates == []
    assert (level_of(publisher.image), publisher.image.offset) == (3, 3)
    publisher.begin()
    assert updates == [(0, 3)]
    publisher.handle_commit(level_records(4), 4)
    publisher.handle_commit(level_records(5), 5)
    assert updates == [(0, 3), (3, 4), (4, 5)]


def test_no_op_records_advance_the_offset_without_an_update() -> None:
    publisher = MetadataPublisher()
    updates: list[tuple[int, int]] = []
    publisher.subscribe(lambda before, after: updates.append((before.offset, after.offset)))
    publisher.handle_commit(level_records(1), 1)
    publisher.begin()
    publisher.handle_commit([NO_OP], 2)
    publisher.handle_commit([NO_OP, NO_OP], 4)
    assert (publisher.image.offset, level_of(publisher.image), updates) == (4, 1, [(-1, 1)])
    publisher.handle_commit(level_records(2), 5)
    assert (level_of(publisher.image), updates[1:]) == (2, [(1, 5)])
    publisher.handle_commit([NO_OP, *level_records(3)], 7)
    assert level_of(publisher.image) == 3


def test_subscribers_are_called_in_subscription_order() -> None:
    publisher = MetadataPublisher()
    updates: list[str] = []
    for name in ("one", "two"):
        publisher.subscribe(lambda before, after, name=name: updates.append(name))  # type: ignore[misc]
    publisher.begin()
    assert updates == ["one", "two"]


def test_publishers_image_is_current_inside_a_subscriber() -> None:
    publisher = MetadataPublisher()
    seen: list[bool] = []
    publisher.subscribe(lambda before, after: seen.append(publisher.image is after))
    publisher.begin()
    publisher.handle_commit(level_records(1), 0)
    assert seen == [True, True]
