"""Tests of quotas and ACLs in the metadata image: they stay until a record removes them, and earlier images do not change.

A `MetadataImage` is an immutable view of the cluster's metadata.
"""

import uuid

from tinykraft.metadata.image import MetadataImage
from tinykraft_wire.protocol.messages.metadata_records import (
    AccessControlEntryRecord,
    ClientQuotaRecord,
    QuotaEntity,
    RemoveAccessControlEntryRecord,
)

ONE, OTHER = uuid.UUID(int=1), uuid.UUID(int=2)
USER, CLIENT = QuotaEntity(entity_type="user", entity_name="minji"), QuotaEntity(entity_type="client-id", entity_name=None)
# The image's key for the quotas of this user with the default client id (None), whatever their order in a record.
ENTITY = (("client-id", None), ("user", "minji"))


def quota(key: str, value: float = 1.0, *, remove: bool = False, reverse_entity: bool = False) -> ClientQuotaRecord:
    return ClientQuotaRecord(entity=[CLIENT, USER] if reverse_entity else [USER, CLIENT], key=key, value=value, remove=remove)


def test_removal_record_deletes_only_the_named_quota() -> None:
    image = MetadataImage().apply([quota("a"), quota("b")], 1)
    removal = quota("a", remove=True, reverse_entity=True)
    assert image.apply([removal], 2).quotas == {ENTITY: {"b": 1.0}}
    assert image.apply([removal, quota("b", remove=True)], 3).quotas == {}
    assert image.quotas == {ENTITY: {"a": 1.0, "b": 1.0}}
    # Removing a quota that the image does not have is no error: a snapshot may already have left it out.
    assert not MetadataImage().apply([removal], 0).quotas


def test_a_later_value_replaces_the_one_before() -> None:
    assert MetadataImage().apply([quota("a", 1.0), quota("a", 2.0, reverse_entity=True)], 1).quotas == {ENTITY: {"a": 2.0}}


def test_removal_record_deletes_only_the_named_acl() -> None:
    image = MetadataImage().apply([AccessControlEntryRecord(id=ONE), AccessControlEntryRecord(id=OTHER)], 1)
    removal = RemoveAccessControlEntryRecord(id=ONE)
    assert list(image.apply([removal], 2).acls) == [OTHER]
    assert list(image.acls) == [ONE, OTHER]
    assert not MetadataImage().apply([removal], 0).acls
