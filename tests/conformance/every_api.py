"""Sample requests for every Kafka API, about an existing topic, a missing topic, a group and a transactional id.

They are written as plain values for all versions at once; `built` makes the message of one version.
"""

import uuid
from typing import Any

from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.message import Struct
from tinykraft_wire.record.builder import build_batch

TOPIC, NO_TOPIC, GROUP, TRANSACTION = "t-known", "t-unknown", "g", "x"
NO_TOPIC_ID = uuid.UUID(int=2**100)
Values = dict[str, Any]


def built(cls: type[Struct], values: Values, version: int) -> Any:
    """Build a message of one version from plain values, leaving out the fields that the version lacks."""
    fields = {field.name: field for field in cls.FIELDS}
    given = {}
    for name, value in values.items():
        field = fields[name]
        if not field.versions.first <= version <= field.versions.last:
            continue
        if isinstance(value, dict):
            given[name] = built(field.kind, value, version)
        elif isinstance(value, list):
            given[name] = [built(field.element, element, version) if isinstance(element, dict) else element for element in value]
        elif value is not None or field.nullable.first <= version <= field.nullable.last:
            given[name] = value
    return cls(**given)


def requests(topic_id: uuid.UUID, version: int) -> dict[ApiKey, list[Values]]:
    """Only DeleteTopics and Metadata depend on the `version`: they name a topic in one way or the other."""
    groups = _of_groups(topic_id) | _of_share_groups(topic_id)
    admins = _of_admins(topic_id, version) | _of_missing_features()
    return _of_records(topic_id, version) | groups | _of_transactions() | admins | _of_nodes()


def _topics(field: str = "name", **values: Any) -> list[Values]:
    return [{field: name, **values} for name in (TOPIC, NO_TOPIC)]


def _with_ids(topic_id: uuid.UUID, field: str = "name", **values: Any) -> list[Values]:
    return [
        topic | {"topic_id": requested_id}
        for topic, requested_id in zip(_topics(field, **values), (topic_id, NO_TOPIC_ID), strict=True)
    ]


def _of_records(topic_id: uuid.UUID, version: int) -> dict[ApiKey, list[Values]]:
    def produce(**options: Any) -> Values:
        data = [{"index": 0, "records": build_batch([(b"k", b"v")], 1000, **options)}]
        return {"acks": 1, "timeout_ms": 1000, "topic_data": _with_ids(topic_id, partition_data=data)}

    fetch = {"topics": _with_ids(topic_id, "topic", partitions=[{"partition": 0, "partition_max_bytes": 1000}])}
    operations = {"include_cluster_authorized_operations": True, "include_topic_authorized_operations": True}
    by_id = (
        [{"topics": [{"name": None, "topic_id": requested_id} for requested_id in (topic_id, NO_TOPIC_ID)]}]
        if version >= 12
        else []
    )
    in_transaction = produce(producer_id=1, producer_epoch=0, base_sequence=0, transactional=True)
    return {
        ApiKey.PRODUCE: [produce(), in_transaction | {"transactional_id": TRANSACTION}],
        ApiKey.FETCH: [fetch, fetch | {"replica_id": 2, "replica_state": {"replica_id": 2}}],
        ApiKey.LIST_OFFSETS: [{"replica_id": -1, "topics": _topics(partitions=[{"partition_index": 0, "timestamp": -1}])}],
        ApiKey.METADATA: [
            {"topics": _topics(), "allow_auto_topic_creation": True, **operations},
            {"topics": _topics(), "allow_auto_topic_creation": False, **operations},
            {"topics": None},
            *by_id,
        ],
        ApiKey.DELETE_RECORDS: [{"topics": _topics(partitions=[{"partition_index": 0, "offset": -1}])}],
        ApiKey.OFFSET_FOR_LEADER_EPOCH: [{"topics": _topics("topic", partitions=[{"partition": 0}])}],
        ApiKey.DESCRIBE_PRODUCERS: [{"topics": _topics(partition_indexes=[0])}],
        ApiKey.DESCRIBE_TOPIC_PARTITIONS: [{"topics": _topics()}, {"topics": []}],
        ApiKey.API_VERSIONS: [{"client_software_name": "test", "client_software_version": "1"}],
        ApiKey.SASL_HANDSHAKE: [{"mechanism": "PLAIN"}],
        ApiKey.SASL_AUTHENTICATE: [{}],
    }


def _of_groups(topic_id: uuid.UUID) -> dict[ApiKey, list[Values]]:
    group = {"group_id": GROUP}
    offsets = group | {"topics": _topics(partition_indexes=[0])}
    all_offsets = group | {"topics": None}
    shared = group | {"member_id": "m", "topics": [{"topic_id": topic_id, "partitions": [{}]}]}
    return {
        ApiKey.OFFSET_COMMIT: [group | {"topics": _with_ids(topic_id, partitions=[{"partition_index": 0}])}],
        ApiKey.OFFSET_FETCH: [
            offsets | {"groups": [group | {"topics": _with_ids(topic_id, partition_indexes=[0])}]},
            all_offsets | {"groups": [all_offsets]},
        ],
        ApiKey.OFFSET_DELETE: [group | {"topics": _topics(partitions=[{"partition_index": 0}])}],
        ApiKey.FIND_COORDINATOR: [
            {"key": key, "coordinator_keys": [key], "key_type": kind} for kind, key in enumerate((GROUP, TRANSACTION))
        ],
        ApiKey.JOIN_GROUP: [
            group | {"session_timeout_ms": 10_000, "protocol_type": "consumer", "protocols": [{"name": "range"}]}
        ],
        ApiKey.HEARTBEAT: [group],
        ApiKey.LEAVE_GROUP: [group | {"member_id": "m", "members": [{"member_id": "m"}]}],
        ApiKey.SYNC_GROUP: [group | {"protocol_type": "consumer", "protocol_name": "range"}, group],
        ApiKey.DESCRIBE_GROUPS: [{"groups": [GROUP], "include_authorized_operations": True}],
        ApiKey.LIST_GROUPS: [{}],
        ApiKey.DELETE_GROUPS: [{"groups_names": [GROUP, "other"]}],
        ApiKey.CONSUMER_GROUP_HEARTBEAT: [group | {"subscribed_topic_names": [TOPIC]}],
        ApiKey.CONSUMER_GROUP_DESCRIBE: [{"group_ids": [GROUP], "include_authorized_operations": True}],
        ApiKey.SHARE_FETCH: [shared | {"max_records": 1}],
        ApiKey.SHARE_ACKNOWLEDGE: [shared | {"share_session_epoch": -1}],
        ApiKey.STREAMS_GROUP_HEARTBEAT: [group],
    }


def _of_share_groups(topic_id: uuid.UUID) -> dict[ApiKey, list[Values]]:
    group = {"group_id": GROUP}
    states = [
        group
        | {"topics": [{"topic_id": requested_id, "partitions": [{"partition": 0}]} for requested_id in (topic_id, NO_TOPIC_ID)]}
    ]
    return {
        ApiKey.SHARE_GROUP_HEARTBEAT: [group | {"member_id": "m", "subscribed_topic_names": [TOPIC]}],
        ApiKey.SHARE_GROUP_DESCRIBE: [{"group_ids": [GROUP], "include_authorized_operations": True}],
        ApiKey.INITIALIZE_SHARE_GROUP_STATE: states,
        ApiKey.READ_SHARE_GROUP_STATE: states,
        ApiKey.WRITE_SHARE_GROUP_STATE: states,
        ApiKey.DELETE_SHARE_GROUP_STATE: states,
        ApiKey.READ_SHARE_GROUP_STATE_SUMMARY: states,
        ApiKey.DESCRIBE_SHARE_GROUP_OFFSETS: [
            {"groups": [group | {"topics": topics}]} for topics in (_topics("topic_name", partitions=[0]), None)
        ],
        ApiKey.ALTER_SHARE_GROUP_OFFSETS: [group | {"topics": _topics("topic_name", partitions=[{"partition_index": 0}])}],
        ApiKey.DELETE_SHARE_GROUP_OFFSETS: [group | {"topics": _topics("topic_name")}],
    }


def _of_transactions() -> dict[ApiKey, list[Values]]:
    named = {"transactional_id": TRANSACTION}
    partitions = named | {"topics": _topics(partitions=[0])}
    return {
        ApiKey.INIT_PRODUCER_ID: [named | {"transaction_timeout_ms": 1000}, {"transactional_id": None}],
        ApiKey.ADD_PARTITIONS_TO_TXN: [
            {"transactions": [partitions], **{f"v3_and_below_{name}": value for name, value in partitions.items()}}
        ],
        ApiKey.ADD_OFFSETS_TO_TXN: [named | {"group_id": GROUP}],
        ApiKey.END_TXN: [named],
        ApiKey.WRITE_TXN_MARKERS: [{"markers": [{"producer_id": 1, "topics": _topics(partition_indexes=[0])}]}],
        ApiKey.TXN_OFFSET_COMMIT: [named | {"group_id": GROUP, "topics": _topics(partitions=[{"partition_index": 0}])}],
        ApiKey.DESCRIBE_TRANSACTIONS: [{"transactional_ids": [TRANSACTION]}],
        ApiKey.LIST_TRANSACTIONS: [{}],
    }


def _of_admins(topic_id: uuid.UUID, version: int) -> dict[ApiKey, list[Values]]:
    def resources(**values: Any) -> Values:
        named = ((2, TOPIC), (2, NO_TOPIC), (4, "1"), (4, ""), (32, GROUP))
        return {"resources": [{"resource_type": kind, "resource_name": name, **values} for kind, name in named]}

    wait = {"timeout_ms": 30_000}
    by_id = (
        [wait | {"topics": [{"name": None, "topic_id": requested_id} for requested_id in (topic_id, NO_TOPIC_ID)]}]
        if version >= 6
        else []
    )
    acl = {"resource_type": 2, "resource_name": "*", "principal": "User:*", "host": "*", "operation": 2, "permission_type": 3}
    of_topics = {"resource_type_filter": 2, "pattern_type_filter": 1, "operation": 1, "permission_type": 1}
    of_topics |= dict.fromkeys(("resource_name_filter", "principal_filter", "host_filter"))
    quota = {"entity": [{"entity_type": "user", "entity_name": "u"}], "ops": [{"key": "producer_byte_rate", "value": 1.0}]}
    return {
        ApiKey.CREATE_TOPICS: [wait | {"topics": _topics(num_partitions=1, replication_factor=1), "validate_only": True}],
        ApiKey.DELETE_TOPICS: [wait | {"topics": _topics(), "topic_names": [TOPIC, NO_TOPIC]}, *by_id],
        ApiKey.CREATE_PARTITIONS: [wait | {"topics": _topics(count=2, assignments=None)}],
        ApiKey.DESCRIBE_CONFIGS: [resources()],
        ApiKey.ALTER_CONFIGS: [resources()],
        ApiKey.INCREMENTAL_ALTER_CONFIGS: [resources()],
        ApiKey.LIST_CONFIG_RESOURCES: [{}],
        ApiKey.ALTER_REPLICA_LOG_DIRS: [{"dirs": [{"path": "/none", "topics": _topics(partitions=[0])}]}],
        ApiKey.DESCRIBE_LOG_DIRS: [{"topics": _topics("topic", partitions=[0])}],
        ApiKey.ALTER_PARTITION_REASSIGNMENTS: [{"topics": _topics(partitions=[{"replicas": [1]}])}],
        ApiKey.LIST_PARTITION_REASSIGNMENTS: [{"topics": _topics(partition_indexes=[0])}],
        ApiKey.ELECT_LEADERS: [{"topic_partitions": _topics("topic", partitions=[0])}],
        ApiKey.UPDATE_FEATURES: [{"feature_updates": [{"feature": "transaction.version", "max_version_level": 2}]}],
        ApiKey.ADD_RAFT_VOTER: [{"voter_id": 9}],
        ApiKey.REMOVE_RAFT_VOTER: [{"voter_id": 9}],
        ApiKey.UNREGISTER_BROKER: [{"broker_id": 9}],
        ApiKey.DESCRIBE_CLUSTER: [{"include_cluster_authorized_operations": True}],
        ApiKey.DESCRIBE_QUORUM: [{"topics": [{"topic_name": "__cluster_metadata", "partitions": [{}]}]}],
        ApiKey.DESCRIBE_ACLS: [of_topics | {"principal_filter": "User:viewer"}],
        ApiKey.CREATE_ACLS: [{"creations": [acl]}],
        ApiKey.DELETE_ACLS: [{"filters": [of_topics]}],
        ApiKey.DESCRIBE_CLIENT_QUOTAS: [{}],
        ApiKey.ALTER_CLIENT_QUOTAS: [{"entries": [quota]}],
        ApiKey.DESCRIBE_USER_SCRAM_CREDENTIALS: [{"users": [{"name": "u"}]}],
        ApiKey.ALTER_USER_SCRAM_CREDENTIALS: [{"deletions": [{"name": "u", "mechanism": 1}]}],
    }


def _of_missing_features() -> dict[ApiKey, list[Values]]:
    return {
        ApiKey.CREATE_DELEGATION_TOKEN: [
            {},
            {"owner_principal_type": "User", "owner_principal_name": "alice"},
            {"renewers": [{"principal_type": "Group", "principal_name": "staff"}]},
        ],
        ApiKey.RENEW_DELEGATION_TOKEN: [{"hmac": b"token"}],
        ApiKey.EXPIRE_DELEGATION_TOKEN: [{"hmac": b"token"}],
        ApiKey.DESCRIBE_DELEGATION_TOKEN: [{"owners": None}],
        ApiKey.STREAMS_GROUP_DESCRIBE: [{"group_ids": ["forbidden"]}],
        ApiKey.GET_TELEMETRY_SUBSCRIPTIONS: [{}],
        # Kafka throttles a client instance that pushes twice.
        ApiKey.PUSH_TELEMETRY: [{}, {"client_instance_id": uuid.uuid4()}],
    }


def _of_nodes() -> dict[ApiKey, list[Values]]:
    """Requests between nodes. They have no content, because authorization rejects them before it is read."""
    names = """VOTE BEGIN_QUORUM_EPOCH END_QUORUM_EPOCH FETCH_SNAPSHOT UPDATE_RAFT_VOTER ALTER_PARTITION ENVELOPE
    BROKER_REGISTRATION BROKER_HEARTBEAT ALLOCATE_PRODUCER_IDS CONTROLLER_REGISTRATION ASSIGN_REPLICAS_TO_DIRS"""
    return {ApiKey[name]: [{}] for name in names.split()}
