"""What Apache Kafka administers stays until it is removed, although it has no effect here."""

import uuid

import pytest
from tinykraft.metadata.image import MetadataImage
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.metadata_records import (
    AccessControlEntryRecord,
    ClientQuotaRecord,
    DelegationTokenRecord,
    QuotaEntity,
    RemoveAccessControlEntryRecord,
    RemoveDelegationTokenRecord,
)

ONE, OTHER = uuid.UUID(int=1), uuid.UUID(int=2)
USER, CLIENT = QuotaEntity(entity_type="user", entity_name="minji"), QuotaEntity(entity_type="client-id", entity_name=None)


def quota(key: str, value: float = 1.0, *, remove: bool = False, turned: bool = False) -> ClientQuotaRecord:
    return ClientQuotaRecord(entity=[CLIENT, USER] if turned else [USER, CLIENT], key=key, value=value, remove=remove)


@pytest.mark.parametrize(
    ("removed", "stays", "removal"),
    [
        (quota("producer_byte_rate"), quota("consumer_byte_rate"), quota("producer_byte_rate", remove=True, turned=True)),
        (AccessControlEntryRecord(id=ONE), AccessControlEntryRecord(id=OTHER), RemoveAccessControlEntryRecord(id=ONE)),
        (DelegationTokenRecord(token_id="a"), DelegationTokenRecord(token_id="b"), RemoveDelegationTokenRecord(token_id="a")),
    ],
    ids=["quota", "ACL", "token"],
)
def test_a_removal_takes_what_it_names(removed: Record, stays: Record, removal: Record) -> None:
    image = MetadataImage().apply([removed, stays], 1)
    assert list(image.kept.values()) == [removed, stays]
    assert list(image.apply([removal], 2).kept.values()) == [stays]
    # A controller may remove what a snapshot did not have any more.
    assert not MetadataImage().apply([removal], 0).kept


def test_a_later_value_replaces_the_one_before() -> None:
    image = MetadataImage().apply([quota("producer_byte_rate", 1.0), quota("producer_byte_rate", 2.0, turned=True)], 1)
    assert list(image.kept.values()) == [quota("producer_byte_rate", 2.0, turned=True)]
