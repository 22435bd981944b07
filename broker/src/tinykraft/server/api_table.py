"""The table of the Kafka APIs that this broker serves. A handler and its codecs are imported on their first request.

ApiVersions is built from this table, so the broker advertises what it serves, except `UNADVERTISED`.
Every row names its permission. A single `Permission` applies to the whole request and is checked here before the handler runs;
the handler may require more. With `each(...)`, the handler or the controller checks every resource that the request names.
"""

import importlib
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cached_property, wraps
from types import ModuleType
from typing import Any

from tinykraft_wire.client.exchange import response_class
from tinykraft_wire.protocol.acls import CLUSTER_NAME, ResourceType
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.message import Request, Response

from tinykraft.authorizer.port import (
    ALTER_CLUSTER,
    ALTER_CLUSTER_CONFIGS,
    ALTER_TOPIC,
    ALTER_TOPIC_CONFIGS,
    CLUSTER_ACTION,
    CREATE_TOKENS,
    CREATE_TOPIC,
    DELETE_GROUP,
    DELETE_TOPIC,
    DESCRIBE_CLUSTER,
    DESCRIBE_CLUSTER_CONFIGS,
    DESCRIBE_GROUP,
    DESCRIBE_TOPIC,
    DESCRIBE_TOPIC_CONFIGS,
    DESCRIBE_TRANSACTION,
    IDEMPOTENT_WRITE,
    READ_GROUP,
    READ_TOPIC,
    WRITE_TOPIC,
    WRITE_TRANSACTION,
    Permission,
)
from tinykraft.server.services import BrokerServices, RequestContext

BROKER, CONTROLLER = "broker", "controller"  # The two kinds of listener. The sets below say which kinds serve an API.
BOTH = frozenset({BROKER, CONTROLLER})
CLIENTS = frozenset({BROKER})
NODES = frozenset({CONTROLLER})
# The field of a request that names the resource of its permission.
NAMED_BY = {ResourceType.GROUP: "group_id", ResourceType.TRANSACTIONAL_ID: "transactional_id"}
# The default for an `Api` that is constructed without a permission: only cluster nodes may use it.
UNSTATED = Permission(*CLUSTER_ACTION)


def each(*permissions: Permission) -> tuple[Permission, ...]:
    """Mark permissions that are checked for each resource in the request instead of once for the whole request."""
    return permissions


OPEN = each()  # No permission is needed.


@dataclass(frozen=True)
class Api:
    """A row of the table. It repeats the versions, so that ApiVersions needs no codec; a test compares them with the codecs."""

    key: ApiKey
    first: int  # The lowest and the highest version that is served.
    last: int
    flexible_from: int | None  # The first version with the flexible encoding (KIP-482); None if there is none.
    listeners: frozenset[str] = CLIENTS
    permission: Permission | tuple[Permission, ...] = field(default=UNSTATED, kw_only=True)

    @property
    def module(self) -> str:
        return self.key.name.lower()

    @cached_property
    def title(self) -> str:
        """The API's name in Kafka, such as `ListOffsets`."""
        return "".join(part.capitalize() for part in self.key.name.split("_"))

    @cached_property
    def request(self) -> type[Request]:
        found: Any = getattr(importlib.import_module(f"tinykraft_wire.protocol.messages.{self.module}"), f"{self.title}Request")
        assert isinstance(found, type)
        assert issubclass(found, Request)
        return found

    @cached_property
    def _handlers(self) -> ModuleType:
        return importlib.import_module(f"tinykraft.server.handlers.{self.module}")

    @cached_property
    def handler(self) -> Callable[..., Any]:
        """The API's `handle` function, wrapped in the check of a whole-request permission if there is one."""
        handle: Callable[..., Any] = self._handlers.handle

        @wraps(handle)
        def checked(request: Request, context: RequestContext, broker: BrokerServices) -> Any:
            return self.denial(request, context, broker) or handle(request, context, broker)

        return checked if isinstance(self.permission, Permission) else handle

    def denial(self, request: Request, context: RequestContext, broker: BrokerServices) -> Response | None:
        """Return the error response for a client that lacks the whole-request permission, or else None."""
        permission = self.permission
        if not broker.authorizer.is_enabled or not isinstance(permission, Permission):
            return None
        is_cluster = permission.resource_type is ResourceType.CLUSTER
        name = CLUSTER_NAME if is_cluster else getattr(request, NAMED_BY[permission.resource_type])
        if broker.authorizer.allows(context, permission, name):
            return None
        error = permission.denial()
        # A handler module defines `refuse` if its denial needs more than a top-level error code, such as one for each item.
        if refuse := getattr(self._handlers, "refuse", None):
            refusal: Response = refuse(request, context.api_version, error)
            return refusal
        cls = response_class(self.request)
        message = {declared.name: error.message for declared in cls.FIELDS if declared.name == "error_message"}
        return cls(error_code=error.code, **message)


TABLE = (
    # Columns: API key, lowest version, highest version, first flexible version, listeners (default CLIENTS), permission.
    Api(ApiKey.PRODUCE, 3, 13, 9, permission=each(WRITE_TOPIC, WRITE_TRANSACTION)),
    Api(ApiKey.FETCH, 4, 18, 12, BOTH, permission=each(READ_TOPIC, CLUSTER_ACTION)),
    Api(ApiKey.LIST_OFFSETS, 1, 11, 6, permission=each(DESCRIBE_TOPIC)),
    Api(ApiKey.METADATA, 0, 13, 9, permission=each(DESCRIBE_TOPIC, CREATE_TOPIC)),
    Api(ApiKey.OFFSET_COMMIT, 2, 10, 8, permission=READ_GROUP),
    Api(ApiKey.OFFSET_FETCH, 1, 10, 6, permission=each(DESCRIBE_GROUP, DESCRIBE_TOPIC)),
    Api(ApiKey.FIND_COORDINATOR, 0, 6, 3, permission=each(DESCRIBE_GROUP, DESCRIBE_TRANSACTION)),
    Api(ApiKey.JOIN_GROUP, 0, 9, 6, permission=READ_GROUP),
    Api(ApiKey.HEARTBEAT, 0, 4, 4, permission=READ_GROUP),
    Api(ApiKey.LEAVE_GROUP, 0, 5, 4, permission=READ_GROUP),
    Api(ApiKey.SYNC_GROUP, 0, 5, 4, permission=READ_GROUP),
    Api(ApiKey.DESCRIBE_GROUPS, 0, 6, 5, permission=each(DESCRIBE_GROUP)),
    Api(ApiKey.LIST_GROUPS, 0, 5, 3, permission=each(DESCRIBE_GROUP)),
    Api(ApiKey.API_VERSIONS, 0, 4, 3, BOTH, permission=OPEN),
    Api(ApiKey.CREATE_TOPICS, 2, 7, 5, BOTH, permission=each(CREATE_TOPIC)),
    Api(ApiKey.DELETE_TOPICS, 1, 6, 4, BOTH, permission=each(DELETE_TOPIC)),
    Api(ApiKey.DELETE_RECORDS, 0, 2, 2, permission=each(DELETE_TOPIC)),
    Api(ApiKey.INIT_PRODUCER_ID, 0, 5, 2, permission=each(WRITE_TRANSACTION, IDEMPOTENT_WRITE)),
    Api(ApiKey.OFFSET_FOR_LEADER_EPOCH, 2, 4, 4, permission=each(DESCRIBE_TOPIC)),
    Api(ApiKey.ADD_PARTITIONS_TO_TXN, 0, 5, 3, permission=each(WRITE_TRANSACTION, WRITE_TOPIC, CLUSTER_ACTION)),
    Api(ApiKey.ADD_OFFSETS_TO_TXN, 0, 4, 3, permission=WRITE_TRANSACTION),
    Api(ApiKey.END_TXN, 0, 5, 3, permission=WRITE_TRANSACTION),
    Api(ApiKey.WRITE_TXN_MARKERS, 1, 2, 1, permission=each(CLUSTER_ACTION, ALTER_CLUSTER)),
    Api(ApiKey.TXN_OFFSET_COMMIT, 0, 5, 3, permission=WRITE_TRANSACTION),
    Api(ApiKey.DESCRIBE_CONFIGS, 1, 4, 4, BOTH, permission=each(DESCRIBE_TOPIC_CONFIGS, DESCRIBE_CLUSTER_CONFIGS)),
    Api(ApiKey.ALTER_CONFIGS, 0, 2, 2, BOTH, permission=each(ALTER_TOPIC_CONFIGS, ALTER_CLUSTER_CONFIGS)),
    Api(ApiKey.ALTER_REPLICA_LOG_DIRS, 1, 2, 2, permission=ALTER_CLUSTER),
    Api(ApiKey.DESCRIBE_LOG_DIRS, 1, 5, 2, permission=DESCRIBE_CLUSTER),
    Api(ApiKey.CREATE_PARTITIONS, 0, 3, 2, BOTH, permission=each(ALTER_TOPIC)),
    Api(ApiKey.DELETE_GROUPS, 0, 2, 2, permission=each(DELETE_GROUP)),
    Api(ApiKey.INCREMENTAL_ALTER_CONFIGS, 0, 1, 1, BOTH, permission=each(ALTER_TOPIC_CONFIGS, ALTER_CLUSTER_CONFIGS)),
    Api(ApiKey.ALTER_PARTITION_REASSIGNMENTS, 0, 1, 0, BOTH, permission=ALTER_CLUSTER),
    Api(ApiKey.LIST_PARTITION_REASSIGNMENTS, 0, 0, 0, BOTH, permission=DESCRIBE_CLUSTER),
    Api(ApiKey.ELECT_LEADERS, 0, 2, 2, BOTH, permission=ALTER_CLUSTER),
    Api(ApiKey.OFFSET_DELETE, 0, 0, None, permission=DELETE_GROUP),
    Api(ApiKey.VOTE, 0, 2, 0, NODES, permission=CLUSTER_ACTION),
    Api(ApiKey.BEGIN_QUORUM_EPOCH, 0, 1, 1, NODES, permission=CLUSTER_ACTION),
    Api(ApiKey.END_QUORUM_EPOCH, 0, 1, 1, NODES, permission=CLUSTER_ACTION),
    Api(ApiKey.DESCRIBE_QUORUM, 0, 2, 0, BOTH, permission=DESCRIBE_CLUSTER),
    Api(ApiKey.ALTER_PARTITION, 2, 3, 0, NODES, permission=CLUSTER_ACTION),
    Api(ApiKey.UPDATE_FEATURES, 0, 2, 0, BOTH, permission=ALTER_CLUSTER),
    Api(ApiKey.ENVELOPE, 0, 0, 0, NODES, permission=CLUSTER_ACTION),
    Api(ApiKey.FETCH_SNAPSHOT, 0, 1, 0, NODES, permission=CLUSTER_ACTION),
    Api(ApiKey.DESCRIBE_CLUSTER, 0, 2, 0, BOTH, permission=each(DESCRIBE_CLUSTER, ALTER_CLUSTER)),
    Api(ApiKey.DESCRIBE_PRODUCERS, 0, 0, 0, permission=each(READ_TOPIC)),
    Api(ApiKey.BROKER_REGISTRATION, 0, 4, 0, NODES, permission=CLUSTER_ACTION),
    Api(ApiKey.BROKER_HEARTBEAT, 0, 2, 0, NODES, permission=CLUSTER_ACTION),
    Api(ApiKey.UNREGISTER_BROKER, 0, 0, 0, BOTH, permission=ALTER_CLUSTER),
    Api(ApiKey.DESCRIBE_TRANSACTIONS, 0, 0, 0, permission=each(DESCRIBE_TRANSACTION, DESCRIBE_TOPIC)),
    Api(ApiKey.LIST_TRANSACTIONS, 0, 2, 0, permission=each(DESCRIBE_TRANSACTION)),
    Api(ApiKey.ALLOCATE_PRODUCER_IDS, 0, 0, 0, NODES, permission=CLUSTER_ACTION),
    Api(ApiKey.CONTROLLER_REGISTRATION, 0, 0, 0, NODES, permission=CLUSTER_ACTION),
    Api(ApiKey.ASSIGN_REPLICAS_TO_DIRS, 0, 0, 0, NODES, permission=CLUSTER_ACTION),
    Api(ApiKey.LIST_CONFIG_RESOURCES, 0, 1, 0, permission=DESCRIBE_CLUSTER_CONFIGS),
    Api(ApiKey.DESCRIBE_TOPIC_PARTITIONS, 0, 0, 0, permission=each(DESCRIBE_TOPIC)),
    Api(ApiKey.SHARE_FETCH, 1, 2, 0, permission=each(READ_GROUP, READ_TOPIC)),
    Api(ApiKey.SHARE_ACKNOWLEDGE, 1, 2, 0, permission=each(READ_GROUP, READ_TOPIC)),
    Api(ApiKey.ADD_RAFT_VOTER, 0, 1, 0, BOTH, permission=ALTER_CLUSTER),
    Api(ApiKey.REMOVE_RAFT_VOTER, 0, 0, 0, BOTH, permission=ALTER_CLUSTER),
    Api(ApiKey.UPDATE_RAFT_VOTER, 0, 0, 0, NODES, permission=CLUSTER_ACTION),
    Api(ApiKey.SASL_HANDSHAKE, 0, 1, None, BOTH, permission=OPEN),
    Api(ApiKey.SASL_AUTHENTICATE, 0, 2, 2, BOTH, permission=OPEN),
    Api(ApiKey.DESCRIBE_USER_SCRAM_CREDENTIALS, 0, 0, 0, BOTH, permission=DESCRIBE_CLUSTER),
    Api(ApiKey.ALTER_USER_SCRAM_CREDENTIALS, 0, 0, 0, BOTH, permission=ALTER_CLUSTER),
    Api(ApiKey.DESCRIBE_ACLS, 1, 3, 2, BOTH, permission=DESCRIBE_CLUSTER),
    Api(ApiKey.CREATE_ACLS, 1, 3, 2, BOTH, permission=ALTER_CLUSTER),
    Api(ApiKey.DELETE_ACLS, 1, 3, 2, BOTH, permission=ALTER_CLUSTER),
    Api(ApiKey.DESCRIBE_CLIENT_QUOTAS, 0, 1, 1, permission=DESCRIBE_CLUSTER_CONFIGS),
    Api(ApiKey.ALTER_CLIENT_QUOTAS, 0, 1, 1, BOTH, permission=ALTER_CLUSTER_CONFIGS),
    Api(ApiKey.CONSUMER_GROUP_HEARTBEAT, 0, 1, 0, permission=READ_GROUP),
    Api(ApiKey.CONSUMER_GROUP_DESCRIBE, 0, 1, 0, permission=each(DESCRIBE_GROUP, DESCRIBE_TOPIC)),
    Api(ApiKey.SHARE_GROUP_HEARTBEAT, 1, 1, 0, permission=READ_GROUP),
    Api(ApiKey.SHARE_GROUP_DESCRIBE, 1, 1, 0, permission=each(DESCRIBE_GROUP, DESCRIBE_TOPIC)),
    Api(ApiKey.INITIALIZE_SHARE_GROUP_STATE, 0, 0, 0, permission=CLUSTER_ACTION),
    Api(ApiKey.READ_SHARE_GROUP_STATE, 0, 0, 0, permission=CLUSTER_ACTION),
    Api(ApiKey.WRITE_SHARE_GROUP_STATE, 0, 1, 0, permission=CLUSTER_ACTION),
    Api(ApiKey.DELETE_SHARE_GROUP_STATE, 0, 0, 0, permission=CLUSTER_ACTION),
    Api(ApiKey.READ_SHARE_GROUP_STATE_SUMMARY, 0, 1, 0, permission=CLUSTER_ACTION),
    Api(ApiKey.DESCRIBE_SHARE_GROUP_OFFSETS, 0, 1, 0, permission=each(DESCRIBE_GROUP, DESCRIBE_TOPIC)),
    Api(ApiKey.ALTER_SHARE_GROUP_OFFSETS, 0, 0, 0, permission=READ_GROUP),
    Api(ApiKey.DELETE_SHARE_GROUP_OFFSETS, 0, 0, 0, permission=DELETE_GROUP),
    Api(ApiKey.GET_TELEMETRY_SUBSCRIPTIONS, 0, 0, 0, permission=OPEN),
    Api(ApiKey.PUSH_TELEMETRY, 0, 0, 0, permission=OPEN),
    # These APIs always return an error. They are listed because clients wait for them, send them anyway, or infer the Kafka
    # release from them (docs/adr/0056).
    Api(ApiKey.STREAMS_GROUP_HEARTBEAT, 0, 0, 0, permission=READ_GROUP),
    Api(ApiKey.STREAMS_GROUP_DESCRIBE, 0, 0, 0, permission=each(DESCRIBE_GROUP)),
    Api(ApiKey.CREATE_DELEGATION_TOKEN, 1, 3, 2, BOTH, permission=each(CREATE_TOKENS)),
    Api(ApiKey.RENEW_DELEGATION_TOKEN, 1, 2, 2, BOTH, permission=OPEN),
    Api(ApiKey.EXPIRE_DELEGATION_TOKEN, 1, 2, 2, BOTH, permission=OPEN),
    Api(ApiKey.DESCRIBE_DELEGATION_TOKEN, 1, 3, 2, BOTH, permission=OPEN),
)
assert all(api.permission is not UNSTATED for api in TABLE), "every row needs its permission"
BY_KEY = {api.key.value: api for api in TABLE}
# librdkafka derives features from the range of Produce; Kafka advertises from 0 although it refuses 0 to 2 (KAFKA-18659).
ADVERTISED_FIRST = {ApiKey.PRODUCE: 0}
# Kafka always answers these, but advertises them only if a plugin collects the metrics of clients (KIP-714).
UNADVERTISED = frozenset({ApiKey.GET_TELEMETRY_SUBSCRIPTIONS, ApiKey.PUSH_TELEMETRY})


def served_on(listener_kind: str) -> list[Api]:
    return [api for api in TABLE if listener_kind in api.listeners]
