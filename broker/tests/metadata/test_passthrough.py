"""Tests that records of Kafka features that this broker lacks, such as delegation tokens, are kept until they are removed.

A `MetadataImage` is an immutable view of the cluster's metadata, whose `kept` holds such records so that snapshots do not lose
them.
"""

from tinykraft.metadata.image import MetadataImage
from tinykraft_wire.protocol.messages.metadata_records import DelegationTokenRecord, RemoveDelegationTokenRecord


def test_removal_record_deletes_only_the_named_token() -> None:
    removed, stays = DelegationTokenRecord(token_id="a"), DelegationTokenRecord(token_id="b")
    removal = RemoveDelegationTokenRecord(token_id="a")
    image = MetadataImage().apply([removed, stays], 1)
    assert list(image.kept.values()) == [removed, stays]
    assert list(image.apply([removal], 2).kept.values()) == [stays]
    # Removing a token that the image does not have is no error: a snapshot may already have left it out.
    assert not MetadataImage().apply([removal], 0).kept
