"""Tests that the API table matches Apache Kafka, the message codecs and the handlers, and what a broker imports at startup.

The table has one row (`Api`) for each API: its key, first and last version, handler module, and the listeners that serve it.
Those are `CLIENTS` (broker listeners only), `NODES` (controller listeners only) or `BOTH`.
"""

import subprocess
import sys
from pathlib import Path

import pytest
from tinykraft.server import handlers
from tinykraft.server.api_table import ADVERTISED_FIRST, BOTH, BROKER, BY_KEY, CLIENTS, CONTROLLER, NODES, TABLE, Api, served_on
from tinykraft_wire.protocol.api_keys import ApiKey

# The first and last version in Kafka 4.3 of each API that is served here.
RANGES = {
    "PRODUCE": (3, 13),
    "FETCH": (4, 18),
    "LIST_OFFSETS": (1, 11),
    "METADATA": (0, 13),
    "OFFSET_COMMIT": (2, 10),
    "OFFSET_FETCH": (1, 10),
    "FIND_COORDINATOR": (0, 6),
    "JOIN_GROUP": (0, 9),
    "HEARTBEAT": (0, 4),
    "LEAVE_GROUP": (0, 5),
    "SYNC_GROUP": (0, 5),
    "DESCRIBE_GROUPS": (0, 6),
    "LIST_GROUPS": (0, 5),
    "API_VERSIONS": (0, 4),
    "CREATE_TOPICS": (2, 7),
    "DELETE_TOPICS": (1, 6),
    "DELETE_RECORDS": (0, 2),
    "INIT_PRODUCER_ID": (0, 5),
    "OFFSET_FOR_LEADER_EPOCH": (2, 4),
    "TXN_OFFSET_COMMIT": (0, 5),
    "ADD_PARTITIONS_TO_TXN": (0, 5),
    "ADD_OFFSETS_TO_TXN": (0, 4),
    "END_TXN": (0, 5),
    "WRITE_TXN_MARKERS": (1, 2),
    "DESCRIBE_TRANSACTIONS": (0, 0),
    "LIST_TRANSACTIONS": (0, 2),
    "DESCRIBE_CONFIGS": (1, 4),
    "ALTER_CONFIGS": (0, 2),
    "ALTER_REPLICA_LOG_DIRS": (1, 2),
    "DESCRIBE_LOG_DIRS": (1, 5),
    "CREATE_PARTITIONS": (0, 3),
    "DELETE_GROUPS": (0, 2),
    "INCREMENTAL_ALTER_CONFIGS": (0, 1),
    "ALTER_PARTITION_REASSIGNMENTS": (0, 1),
    "LIST_PARTITION_REASSIGNMENTS": (0, 0),
    "LIST_CONFIG_RESOURCES": (0, 1),
    "OFFSET_DELETE": (0, 0),
    "ELECT_LEADERS": (0, 2),
    "DESCRIBE_PRODUCERS": (0, 0),
    "UNREGISTER_BROKER": (0, 0),
    "UPDATE_FEATURES": (0, 2),
    "SHARE_FETCH": (1, 2),
    "SHARE_ACKNOWLEDGE": (1, 2),
    "CONSUMER_GROUP_HEARTBEAT": (0, 1),
    "CONSUMER_GROUP_DESCRIBE": (0, 1),
    "SHARE_GROUP_HEARTBEAT": (1, 1),
    "SHARE_GROUP_DESCRIBE": (1, 1),
    "INITIALIZE_SHARE_GROUP_STATE": (0, 0),
    "READ_SHARE_GROUP_STATE": (0, 0),
    "WRITE_SHARE_GROUP_STATE": (0, 1),
    "DELETE_SHARE_GROUP_STATE": (0, 0),
    "READ_SHARE_GROUP_STATE_SUMMARY": (0, 1),
    "DESCRIBE_SHARE_GROUP_OFFSETS": (0, 1),
    "ALTER_SHARE_GROUP_OFFSETS": (0, 0),
    "DELETE_SHARE_GROUP_OFFSETS": (0, 0),
    # APIs of features that this broker lacks (streams groups, telemetry, delegation tokens), which get an error.
    "STREAMS_GROUP_HEARTBEAT": (0, 0),
    "STREAMS_GROUP_DESCRIBE": (0, 0),
    "GET_TELEMETRY_SUBSCRIPTIONS": (0, 0),
    "PUSH_TELEMETRY": (0, 0),
    "CREATE_DELEGATION_TOKEN": (1, 3),
    "RENEW_DELEGATION_TOKEN": (1, 2),
    "EXPIRE_DELEGATION_TOKEN": (1, 2),
    "DESCRIBE_DELEGATION_TOKEN": (1, 3),
    # Security and quotas.
    "SASL_HANDSHAKE": (0, 1),
    "SASL_AUTHENTICATE": (0, 2),
    "DESCRIBE_USER_SCRAM_CREDENTIALS": (0, 0),
    "ALTER_USER_SCRAM_CREDENTIALS": (0, 0),
    "DESCRIBE_ACLS": (1, 3),
    "CREATE_ACLS": (1, 3),
    "DELETE_ACLS": (1, 3),
    "DESCRIBE_CLIENT_QUOTAS": (0, 1),
    "ALTER_CLIENT_QUOTAS": (0, 1),
    # Between nodes.
    "VOTE": (0, 2),
    "BEGIN_QUORUM_EPOCH": (0, 1),
    "END_QUORUM_EPOCH": (0, 1),
    "FETCH_SNAPSHOT": (0, 1),
    "ALTER_PARTITION": (2, 3),
    "ENVELOPE": (0, 0),
    "BROKER_REGISTRATION": (0, 4),
    "BROKER_HEARTBEAT": (0, 2),
    "ALLOCATE_PRODUCER_IDS": (0, 0),
    "CONTROLLER_REGISTRATION": (0, 0),
    "ASSIGN_REPLICAS_TO_DIRS": (0, 0),
    "ADD_RAFT_VOTER": (0, 1),
    "REMOVE_RAFT_VOTER": (0, 0),
    "UPDATE_RAFT_VOTER": (0, 0),
    "DESCRIBE_QUORUM": (0, 2),
    "DESCRIBE_CLUSTER": (0, 2),
    "DESCRIBE_TOPIC_PARTITIONS": (0, 0),
}
# From Kafka 4.3's message definitions: the APIs on both kinds of listener, and those only on the controller's.
ON_BOTH = {
    "FETCH",
    "API_VERSIONS",
    "CREATE_TOPICS",
    "DELETE_TOPICS",
    "DESCRIBE_CONFIGS",
    "ALTER_CONFIGS",
    "CREATE_PARTITIONS",
    "INCREMENTAL_ALTER_CONFIGS",
    "ALTER_PARTITION_REASSIGNMENTS",
    "LIST_PARTITION_REASSIGNMENTS",
    "ELECT_LEADERS",
    "DESCRIBE_QUORUM",
    "DESCRIBE_CLUSTER",
    "UNREGISTER_BROKER",
    "ADD_RAFT_VOTER",
    "REMOVE_RAFT_VOTER",
    "UPDATE_FEATURES",
    "SASL_HANDSHAKE",
    "SASL_AUTHENTICATE",
    "DESCRIBE_USER_SCRAM_CREDENTIALS",
    "ALTER_USER_SCRAM_CREDENTIALS",
    "DESCRIBE_ACLS",
    "CREATE_ACLS",
    "DELETE_ACLS",
    "ALTER_CLIENT_QUOTAS",
    "CREATE_DELEGATION_TOKEN",
    "RENEW_DELEGATION_TOKEN",
    "EXPIRE_DELEGATION_TOKEN",
    "DESCRIBE_DELEGATION_TOKEN",
}
BETWEEN_NODES = {
    "VOTE",
    "BEGIN_QUORUM_EPOCH",
    "END_QUORUM_EPOCH",
    "ALTER_PARTITION",
    "ENVELOPE",
    "FETCH_SNAPSHOT",
    "BROKER_REGISTRATION",
    "BROKER_HEARTBEAT",
    "ALLOCATE_PRODUCER_IDS",
    "CONTROLLER_REGISTRATION",
    "ASSIGN_REPLICAS_TO_DIRS",
    "UPDATE_RAFT_VOTER",
}


def test_the_listeners_are_kafkas() -> None:
    assert {api.key.name for api in TABLE if api.listeners == BOTH} == ON_BOTH
    assert {api.key.name for api in TABLE if api.listeners == NODES} == BETWEEN_NODES
    assert {api.key.name for api in TABLE if api.listeners == CLIENTS} == set(RANGES) - ON_BOTH - BETWEEN_NODES


def test_the_ranges_are_kafkas() -> None:
    assert {api.key.name: (api.first, api.last) for api in TABLE} == RANGES


@pytest.mark.parametrize("api", TABLE, ids=lambda api: api.module)
def test_the_table_agrees_with_the_declaration(api: Api) -> None:
    request = api.request
    first, last = request.VERSIONS
    assert api.key == request.API_KEY
    assert first <= api.first <= api.last <= last
    assert api.flexible_from == request.FLEXIBLE_FROM
    assert set(request.LISTENERS) >= api.listeners


@pytest.mark.parametrize("api", TABLE, ids=lambda api: api.module)
def test_every_api_has_a_handler_that_names_its_versions(api: Api) -> None:
    assert callable(api.handler)
    text = sys.modules[api.handler.__module__].__doc__ or ""
    words = f"version {api.first}" if api.first == api.last else f"versions {api.first}-{api.last}"
    assert f"(API key {api.key.value}), {words}" in text.replace("\n", " ")


def test_every_handler_is_registered() -> None:
    (directory,) = handlers.__path__
    modules = {path.stem for path in Path(directory).glob("*.py") if path.stem != "__init__"}
    assert modules == {api.module for api in TABLE}
    assert set(BY_KEY) == {api.key.value for api in TABLE}


def test_served_on_filters_apis_by_listener() -> None:
    assert all(api.listeners in (BOTH, CLIENTS, NODES) for api in TABLE)
    assert [api.key for api in served_on(BROKER)] == [api.key for api in TABLE if api.listeners != NODES]
    assert [api.key for api in served_on(CONTROLLER)] == [api.key for api in TABLE if api.listeners != CLIENTS]
    assert BY_KEY[ApiKey.PRODUCE].listeners == CLIENTS
    assert BY_KEY[ApiKey.FETCH].listeners == BOTH, "the metadata log is fetched from the controller"
    assert BY_KEY[ApiKey.VOTE].listeners == BY_KEY[ApiKey.ALTER_PARTITION].listeners == NODES
    assert ADVERTISED_FIRST == {ApiKey.PRODUCE: 0}  # librdkafka needs Produce to be advertised from version 0


# What `tinykraft start` imports before the first request: the message codecs, I/O modules and packages that a node needs itself.
MESSAGES_AT_START = {
    "add_partitions_to_txn",
    "allocate_producer_ids",
    "alter_configs",
    "alter_partition",
    "alter_user_scram_credentials",
    "api_versions",
    "assign_replicas_to_dirs",
    "begin_quorum_epoch",
    "broker_heartbeat",
    "broker_registration",
    "controller_registration",
    "create_partitions",
    "create_topics",
    "delete_groups",
    "delete_topics",
    "describe_groups",
    "describe_quorum",
    "elect_leaders",
    "end_quorum_epoch",
    "envelope",
    "fetch",
    "fetch_snapshot",
    "group_records",
    "heartbeat",
    "incremental_alter_configs",
    "join_group",
    "leave_group",
    "list_groups",
    "metadata_records",
    "offset_commit",
    "offset_delete",
    "offset_fetch",
    "raft_records",
    "sync_group",
    "transaction_records",
    "unregister_broker",
    "update_features",
    "add_raft_voter",
    "remove_raft_voter",
    "update_raft_voter",
    "vote",
}
IO_MODULES_AT_START = {
    "tinykraft.clock.grace_period",
    "tinykraft.clock.lazy_timer",
    "tinykraft.clock.port",
    "tinykraft.clock.randomness",
    "tinykraft.clock.real",
    "tinykraft.clock.slices",
    "tinykraft.network.names",
    "tinykraft.network.port",
    "tinykraft.network.real",
    "tinykraft.server.api_table",
    "tinykraft.server.connections",
    "tinykraft.server.connections.acceptor",
    "tinykraft.server.connections.connection",
    "tinykraft.server.connections.frames",
    "tinykraft.server.connections.requests",
    "tinykraft.server.connections.responses",
    "tinykraft.server.connections.transfer",
    "tinykraft.server.fetching",
    "tinykraft.server.fetching.fetch_sessions",
    "tinykraft.server.local",
    "tinykraft.server.missing",
    "tinykraft.server.producing",
    "tinykraft.server.producing.lately_fenced",
    "tinykraft.server.producing.producer_ids",
    "tinykraft.server.producing.refusals",
    "tinykraft.server.producing.verifier",
    "tinykraft.server.quotas",
    "tinykraft.server.quotas.connection_quotas",
    "tinykraft.server.quotas.pace",
    "tinykraft.server.quotas.request_budget",
    "tinykraft.server.services",
    "tinykraft.storage.fsyncing",
    "tinykraft.storage.page_cache",
    "tinykraft.storage.port",
    "tinykraft.storage.real",
    "tinykraft.storage.replacing",
    "tinykraft.storage.syncfs",
    "tinykraft.storage.system_calls",
    "tinykraft.storage.worker",
    "tinykraft.client",
    "tinykraft_wire.client.exchange",
    "tinykraft_wire.client.frames",
    "tinykraft_wire.client.properties",
    "tinykraft_wire.client.retriable",
}
PACKAGES_AT_START = {"tinykraft", "tinykraft_wire", "crc32c", "uvloop"}
# A script that starts a broker, prints the modules that it has imported once it is ready, and stops it.
START = """
import os, signal, sys
before = {name.partition(".")[0] for name in sys.modules}
from tinykraft.cli.commands.node import start

def say(broker):
    print("\\n".join(sorted(name for name in sys.modules if name.partition(".")[0] not in before)))
    os.kill(os.getpid(), signal.SIGTERM)

start._print_ready = say
sys.exit(start.main(sys.argv[1:]))
"""


@pytest.mark.ci
def test_starting_broker_imports_only_the_listed_modules(tmp_path: Path) -> None:
    """Imports determine start time and memory, so a new import at startup must be added to these lists deliberately."""
    listeners = "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"
    settings = [f"log.dirs={tmp_path}", f"listeners={listeners}", "advertised.listeners=PLAINTEXT://127.0.0.1:0"]
    command = [sys.executable, "-c", START, *(part for setting in settings for part in ("--override", setting))]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    loaded = set(done.stdout.split())
    packages = {name.partition(".")[0] for name in loaded} - sys.stdlib_module_names
    assert {name for name in packages if not name.startswith(("_", "cython_runtime"))} == PACKAGES_AT_START
    assert {name for name in loaded if name.startswith("tinykraft.server.handlers")} == set()
    prefix = "tinykraft_wire.protocol.messages."
    assert {name.removeprefix(prefix) for name in loaded if name.startswith(prefix)} == MESSAGES_AT_START
    io_prefixes = (
        "tinykraft.clock.",
        "tinykraft.network.",
        "tinykraft.storage.",
        "tinykraft.server.",
        "tinykraft.client",
        "tinykraft_wire.client.",
    )
    assert {name for name in loaded if name.startswith(io_prefixes)} == IO_MODULES_AT_START
    assert not {name for name in loaded if name.startswith("tinykraft.testing")}
