"""Declares the records of Kafka's metadata log, `__cluster_metadata`. A class's `key` is its record type number.

The cluster's metadata.version decides which version of each is written (see the broker's `metadata.records`).
A field's string, such as "3+", is the range of versions that have it. `flexible` versions allow optional fields with a `tag`.
"""

from tinykraft_wire.protocol.message import Record, Struct
from tinykraft_wire.protocol.types import UUID, array, blob, boolean, float64, int8, int16, int32, int64, string, uint16, uuid_


class BrokerEndpoint(Struct):
    name: str = string()
    host: str = string()
    port: int = uint16()
    security_protocol: int = int16()


class BrokerFeature(Struct):
    name: str = string()
    min_supported_version: int = int16()
    max_supported_version: int = int16()


class RegisterBrokerRecord(Record, key=0, versions="0-4", flexible="0+"):
    """A broker has registered; its epoch is the offset of this record."""

    broker_id: int = int32()
    is_migrating_zk_broker: bool = boolean("2+")
    incarnation_id: UUID = uuid_()
    broker_epoch: int = int64()
    end_points: list[BrokerEndpoint] = array(BrokerEndpoint)
    features: list[BrokerFeature] = array(BrokerFeature)
    rack: str | None = string(nullable="0+")
    fenced: bool = boolean(default=True)
    in_controlled_shutdown: bool = boolean("1+")
    log_dirs: list[UUID] = array(uuid_, "3+", tag=0)
    cordoned_log_dirs: list[UUID] | None = array(uuid_, "4+", nullable="4+", default=None, tag=1)


class UnregisterBrokerRecord(Record, key=1, versions="0", flexible="0+"):
    broker_id: int = int32()
    broker_epoch: int = int64()


class TopicRecord(Record, key=2, versions="0", flexible="0+"):
    """A topic was created."""

    name: str = string()
    topic_id: UUID = uuid_()


class PartitionRecord(Record, key=3, versions="0-2", flexible="0+"):
    """A partition was created, or is part of a snapshot."""

    partition_id: int = int32(default=-1)
    topic_id: UUID = uuid_()
    replicas: list[int] = array(int32)
    isr: list[int] = array(int32)
    removing_replicas: list[int] = array(int32)
    adding_replicas: list[int] = array(int32)
    leader: int = int32(default=-1)
    leader_recovery_state: int = int8(tag=0)
    leader_epoch: int = int32(default=-1)
    partition_epoch: int = int32(default=-1)
    directories: list[UUID] = array(uuid_, "1+")
    eligible_leader_replicas: list[int] | None = array(int32, "2+", nullable="2+", default=None, tag=1)
    last_known_elr: list[int] | None = array(int32, "2+", nullable="2+", default=None, tag=2)


class ConfigRecord(Record, key=4, versions="0", flexible="0+"):
    """A setting was changed; a null value removes it."""

    resource_type: int = int8()
    resource_name: str = string()
    name: str = string()
    value: str | None = string(nullable="0+")


class PartitionChangeRecord(Record, key=5, versions="0-2", flexible="0+"):
    """What changed about a partition; fields that did not change are left out."""

    partition_id: int = int32(default=-1)
    topic_id: UUID = uuid_()
    isr: list[int] | None = array(int32, nullable="0+", default=None, tag=0)
    leader: int = int32(default=-2, tag=1)  # -2: unchanged, -1: no leader
    replicas: list[int] | None = array(int32, nullable="0+", default=None, tag=2)
    removing_replicas: list[int] | None = array(int32, nullable="0+", default=None, tag=3)
    adding_replicas: list[int] | None = array(int32, nullable="0+", default=None, tag=4)
    leader_recovery_state: int = int8(default=-1, tag=5)
    directories: list[UUID] | None = array(uuid_, "1+", nullable="1+", default=None, tag=8)
    eligible_leader_replicas: list[int] | None = array(int32, "2+", nullable="2+", default=None, tag=6)
    last_known_elr: list[int] | None = array(int32, "2+", nullable="2+", default=None, tag=7)


class FenceBrokerRecord(Record, key=7, versions="0", flexible="0+"):
    """A broker was fenced. `BrokerRegistrationChangeRecord` has replaced this record."""

    id: int = int32()
    epoch: int = int64()


class UnfenceBrokerRecord(Record, key=8, versions="0", flexible="0+"):
    """A broker was unfenced. `BrokerRegistrationChangeRecord` has replaced this record."""

    id: int = int32()
    epoch: int = int64()


class RemoveTopicRecord(Record, key=9, versions="0", flexible="0+"):
    topic_id: UUID = uuid_()


class FeatureLevelRecord(Record, key=12, versions="0", flexible="0+"):
    """A feature was finalised at a level."""

    name: str = string()
    feature_level: int = int16()


class ProducerIdsRecord(Record, key=15, versions="0", flexible="0+"):
    """A block of producer ids was handed out."""

    broker_id: int = int32()
    broker_epoch: int = int64(default=-1)
    next_producer_id: int = int64()


class BrokerRegistrationChangeRecord(Record, key=17, versions="0-3", flexible="0+"):
    """A broker was fenced, unfenced, or is shutting down."""

    broker_id: int = int32()
    broker_epoch: int = int64()
    fenced: int = int8(tag=0)  # 1: fenced, -1: unfenced, 0: unchanged
    in_controlled_shutdown: int = int8("1+", tag=1)  # 1: shutting down, 0: unchanged
    log_dirs: list[UUID] = array(uuid_, "2+", tag=2)
    cordoned_log_dirs: list[UUID] | None = array(uuid_, "3+", nullable="3+", default=None, tag=3)


class NoOpRecord(Record, key=20, versions="0", flexible="0+"):
    """Changes nothing. It is written so that the high watermark of an idle quorum keeps advancing."""


class ControllerEndpoint(Struct):
    name: str = string()
    host: str = string()
    port: int = uint16()
    security_protocol: int = int16()


class ControllerFeature(Struct):
    name: str = string()
    min_supported_version: int = int16()
    max_supported_version: int = int16()


class RegisterControllerRecord(Record, key=27, versions="0", flexible="0+"):
    controller_id: int = int32()
    incarnation_id: UUID = uuid_()
    zk_migration_ready: bool = boolean()
    end_points: list[ControllerEndpoint] = array(ControllerEndpoint)
    features: list[ControllerFeature] = array(ControllerFeature)


class BeginTransactionRecord(Record, key=23, versions="0", flexible="0+"):
    """Begins a metadata transaction, whose records take effect together."""

    name: str | None = string(nullable="0+", default=None, tag=0)


class EndTransactionRecord(Record, key=24, versions="0", flexible="0+"):
    """Commits a metadata transaction."""


class AbortTransactionRecord(Record, key=25, versions="0", flexible="0+"):
    reason: str | None = string(nullable="0+", default=None, tag=0)


class ClearElrRecord(Record, key=28, versions="0", flexible="0+"):
    """Clears the eligible leader replicas (ELR, KIP-966) of a topic, or of all topics if the name is empty."""

    topic_name: str = string()


class QuotaEntity(Struct):
    entity_type: str = string()
    entity_name: str | None = string(nullable="0+")


class ClientQuotaRecord(Record, key=14, versions="0", flexible="0+"):
    """A quota of a user, a client id or an address was set or removed."""

    entity: list[QuotaEntity] = array(QuotaEntity)
    key: str = string()
    value: float = float64()
    remove: bool = boolean()


class UserScramCredentialRecord(Record, key=11, versions="0", flexible="0+"):
    name: str = string()
    mechanism: int = int8()
    salt: bytes = blob()
    stored_key: bytes = blob()
    server_key: bytes = blob()
    iterations: int = int32()


class RemoveUserScramCredentialRecord(Record, key=22, versions="0", flexible="0+"):
    name: str = string()
    mechanism: int = int8()


class AccessControlEntryRecord(Record, key=18, versions="0", flexible="0+"):
    """An operation that a principal may or may not perform."""

    id: UUID = uuid_()
    resource_type: int = int8()
    resource_name: str = string()
    pattern_type: int = int8()
    principal: str = string()
    host: str = string()
    operation: int = int8()
    permission_type: int = int8()


class RemoveAccessControlEntryRecord(Record, key=19, versions="0", flexible="0+"):
    id: UUID = uuid_()


class DelegationTokenRecord(Record, key=10, versions="0", flexible="0+"):
    """A token was issued or renewed."""

    owner: str = string()
    requester: str = string()
    renewers: list[str] = array(string)
    issue_timestamp: int = int64()
    max_timestamp: int = int64()
    expiration_timestamp: int = int64()
    token_id: str = string()


class RemoveDelegationTokenRecord(Record, key=26, versions="0", flexible="0+"):
    """A delegation token has expired."""

    token_id: str = string()


class ZkMigrationStateRecord(Record, key=21, versions="0", flexible="0+"):
    """The state of a migration from ZooKeeper. Kafka before 4.0 writes it into every new cluster."""

    zk_migration_state: int = int8()
