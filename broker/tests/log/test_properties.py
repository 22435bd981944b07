"""Tests of `meta.properties`, which identifies a log directory: the round trip, Kafka's own files, and damaged files."""

import uuid

import pytest
from tinykraft.log.properties import DirectoryError, MetaProperties

# Cluster id, node id and directory id.
META = MetaProperties("4L6g3nShT-eMCtK--X86sw", 3, uuid.UUID("01234567-89ab-4def-8123-456789abcdef"))


def test_properties_survive_a_round_trip() -> None:
    assert MetaProperties.parse(META.render(), "/d") == META  # The directory "/d" is only used in error messages.


def test_file_written_by_kafka_is_parsed() -> None:
    text = """#
#Tue Nov 25 10:00:00 UTC 2025
cluster.id=4L6g3nShT-eMCtK--X86sw
directory.id=ASNFZ4mrTe-BI0VniavN7w
node.id=3
version=1
"""
    assert MetaProperties.parse(text.encode(), "/d") == META


@pytest.mark.parametrize("missing", ["cluster.id", "node.id", "directory.id"])
def test_missing_key_is_named_in_the_error(missing: str) -> None:
    lines = [line for line in META.render().decode().splitlines() if not line.startswith(missing)]
    with pytest.raises(DirectoryError, match=rf"/d/meta\.properties is damaged.*{missing}"):
        MetaProperties.parse("\n".join(lines).encode(), "/d")


@pytest.mark.parametrize("data", [b"", b"cluster.id=x\nnode.id=one\ndirectory.id=ASNFZ4mrTe-BI0VniavN7w", b"\xff\xfe"])
def test_damaged_file_is_rejected_with_its_path(data: bytes) -> None:
    with pytest.raises(DirectoryError, match=r"/d/meta\.properties is damaged"):
        MetaProperties.parse(data, "/d")


def test_the_escapes_of_java_are_read() -> None:
    data = META.render().replace(META.cluster_id.encode(), rb"a\:b\=\=")
    assert MetaProperties.parse(data, "/d").cluster_id == "a:b=="
