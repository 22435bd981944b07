"""Tests of the hash with which a group detects changes of its topics. Expected values are from hash4j 0.22.0 (Kafka 4.3.1).

The hash (XXH3) is stored in the group's records, so it must equal Kafka's. `hashes.of(topic_names, image)` computes it from an
image, which is a snapshot of the cluster metadata.
"""

from dataclasses import replace
from uuid import UUID

import pytest
from tinykraft.group.modern.metadata_hash import MetadataHashes
from tinykraft.group.modern.xxh3 import xxh3_64
from tinykraft.metadata.image import BrokerImage, MetadataImage, PartitionImage, TopicImage

# The expected hash by input length. The lengths lie around those at which XXH3 switches its algorithm.
BY_LENGTH = {
    4: 0x244F36DE481E7522,
    8: 0x96CC97A6768FD7A9,
    9: 0x4781D83B8E99D495,
    16: 0x913BD4A8038027A7,
    17: 0x2BF6F66973A6179D,
    32: 0x5D503B89AE6F56C6,
    33: 0xB192963EDE5ED5AB,
    96: 0xDF49263B54999FCD,
    128: 0xC4399C7829D0628F,
    129: 0x8433489056750B32,
    144: 0xD917ECABC86549B2,
    240: 0x3C0BB96864E543A1,
    241: 0xBFF7215089202D8F,
    1024: 0xAC8E32E4EA3BA062,
    1025: 0xC856C953BBDBC807,
    2048: 0xECD56ACC708567FF,
    5000: 0x882162EBFAFC2C3F,
}


@pytest.mark.parametrize("length", BY_LENGTH)
def test_xxh3_matches_hash4j(length: int) -> None:
    assert xxh3_64(bytes((index * 7 + 1) % 256 for index in range(length))) == BY_LENGTH[length]


def with_topic(image: MetadataImage, replicas: tuple[int, ...], leader: int) -> MetadataImage:
    """Return the metadata with only the topic "t", whose two partitions have these replicas and this leader."""
    partitions = dict.fromkeys(range(2), PartitionImage(replicas, replicas, leader, 0, 0))
    return replace(image, topics={"t": TopicImage("t", UUID(int=1), partitions)})


def test_hash_depends_on_racks_but_not_on_leaders() -> None:
    hashes = MetadataHashes()
    brokers = {number: BrokerImage(number, 0, UUID(int=0), (), rack) for number, rack in enumerate(["west", "east", None])}
    image = with_topic(MetadataImage(brokers=brokers), (0, 1, 2), 0)
    both = hashes.of(["t", "missing"], image)
    assert both == hashes.of(["t"], with_topic(image, (0, 1, 2), 1)) == -351231587395506155
    assert hashes.of(["t"], with_topic(image, (0, 2), 0)) != both
    assert hashes.of(["t"], image) == both != hashes.of(["t"], replace(image, brokers={}))
    assert hashes.of(["missing"], image) == 0
