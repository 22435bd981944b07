"""Hashes the ids, sizes and racks of a group's topics. When the hash changes, the group needs a new assignment (KIP-1101).

The hash equals that of Kafka's ``Utils.computeGroupHash`` byte for byte, so a group that migrates between Apache Kafka and this
broker keeps its epoch. An image is an immutable snapshot of the cluster metadata; images share their unchanged parts.
"""

import struct
from collections.abc import Iterable, Mapping

from tinykraft.group.modern.xxh3 import xxh3_64
from tinykraft.metadata.image import MetadataImage, TopicImage


class MetadataHashes:
    """Caches the hash of each topic until the topic or a broker's rack changes."""

    def __init__(self) -> None:
        self._image = MetadataImage()
        self._racks: dict[int, str] = {}
        self._by_name: dict[str, int] = {}
        self._changed_at = self._image.offset

    def changed_at(self, image: MetadataImage) -> int:
        """Return the metadata log offset at which topics or brokers were last seen to change. Most new images change neither."""
        self._follow(image)
        return self._changed_at

    def of(self, topics: Iterable[str], image: MetadataImage) -> int:
        """Return the hash of these topics as a signed 64-bit number, or 0 if none of them exists."""
        self._follow(image)
        names = sorted(name for name in topics if name in image.topics)
        for name in names:
            if name not in self._by_name:
                self._by_name[name] = _topic_hash(image.topics[name], self._racks)
        value = xxh3_64(struct.pack(f"<{len(names)}Q", *(self._by_name[name] for name in names))) if names else 0
        return value - 2**64 if value >= 2**63 else value

    def _follow(self, image: MetadataImage) -> None:
        """Switch to a newer image, and drop the cached hashes that it invalidates."""
        before, self._image = self._image, image
        if image.brokers is not before.brokers or image.topics is not before.topics:
            self._changed_at = image.offset
        if image.brokers is not before.brokers:
            racks = {number: broker.rack for number, broker in image.brokers.items() if broker.rack is not None}
            if racks != self._racks:
                self._racks, self._by_name = racks, {}
        if image.topics is not before.topics:
            for name in [name for name in self._by_name if not self._is_same(before.topics[name], image.topics.get(name))]:
                del self._by_name[name]

    def _is_same(self, was: TopicImage, now: TopicImage | None) -> bool:
        """Return whether a topic's hash is still valid. Changes of leaders and ISRs, the most common ones, do not affect it."""
        if now is None or now.topic_id != was.topic_id or len(now.partitions) != len(was.partitions):
            return False
        if now is was or not self._racks:
            return True
        return all(partition.replicas == was.partitions[index].replicas for index, partition in now.partitions.items())


def _topic_hash(topic: TopicImage, racks: Mapping[int, str]) -> int:
    # Kafka's layout: a zero byte, the id's high and low halves, the name, the partition count, then each index and its racks.
    parts = [struct.pack("<BQQ", 0, *divmod(topic.topic_id.int, 2**64)), *_text(topic.name)]
    parts.append(struct.pack("<i", len(topic.partitions)))
    for index, partition in sorted(topic.partitions.items()):
        parts.append(struct.pack("<i", index))
        for rack in sorted(racks[replica] for replica in partition.replicas if replica in racks) if racks else ():
            characters, length = _text(rack)
            parts += (length, characters, length)  # Kafka writes a length of its own before each rack's string.
    return xxh3_64(b"".join(parts))


def _text(text: str) -> tuple[bytes, bytes]:
    """Encode a string as Kafka's hash library does: its UTF-16 code units, then their count."""
    characters = text.encode("utf-16-le")
    return characters, struct.pack("<i", len(characters) // 2)
