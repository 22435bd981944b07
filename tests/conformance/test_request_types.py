"""Checks that tinykraft and Apache Kafka advertise the same APIs, and answer alike for disabled features and log directories.

`test_permissions` sends the same requests over SASL.

tinykraft's API table (`BY_KEY`, `served_on`) gives each API's versions, `first` to `last`. `UNADVERTISED` and `ADVERTISED_FIRST`
are the exceptions in which ApiVersions omits an API or names another first version. `built` makes a request from plain values.
"""

import ssl
from collections.abc import Iterator
from dataclasses import dataclass

import pytest
from peers.apache_kafka import ApacheKafka
from repeats import soak_after
from tinykraft.server.api_table import ADVERTISED_FIRST, BY_KEY, UNADVERTISED, served_on
from tinykraft.testing import BrokerProcess
from tinykraft.testing.certificates import CertificateAuthority
from tinykraft.testing.ports import free_ports
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.alter_replica_log_dirs import AlterReplicaLogDirsRequest
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsRequest
from tinykraft_wire.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from tinykraft_wire.protocol.messages.describe_log_dirs import DescribeLogDirsRequest
from tinykraft_wire.protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest
from tinykraft_wire.protocol.messages.streams_group_describe import DescribedGroup, StreamsGroupDescribeRequest
from waiting import wait_until

from .conftest import Target
from .every_api import built
from .raw import Raw


@dataclass
class Listeners:
    """The listeners of one node. The TLS listener requests a client certificate, but does not require one."""

    addresses: dict[str, str]
    authority: CertificateAuthority

    def connect(self, way: str = "broker") -> Raw:
        """Connect in one of four ways: "broker" or "controller" (plaintext), "tls", or "certificate" (TLS with a client
        certificate)."""
        tls = ssl.create_default_context(cafile=self.authority.path) if way in ("tls", "certificate") else None
        if way == "certificate":
            tls.load_cert_chain(self.authority.issue("alice").path)
        return Raw(Target(way, self.addresses["tls" if tls else way]), tls)


@pytest.fixture(scope="module", params=soak_after(1, ["ours", "apache_kafka"]))
def node(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Listeners]:
    authority = CertificateAuthority(tmp_path_factory.mktemp("certificates"))
    ports = free_ports(3)
    plain, tls, controller = (f"127.0.0.1:{port}" for port in ports)
    settings = authority.issue("broker").settings | {
        "listeners": f"PLAINTEXT://{plain},SSL://{tls},CONTROLLER://{controller}",
        "advertised.listeners": f"PLAINTEXT://{plain},SSL://{tls}",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT",
        "controller.quorum.voters": f"1@{controller}",
        "ssl.client.auth": "requested",
        "group.coordinator.rebalance.protocols": "classic,consumer",
    }
    if request.param == "ours":
        running = BrokerProcess(settings, port=ports[0])
    else:
        request.getfixturevalue("kafka_jars")
        running = ApacheKafka(overrides=settings)
        running.ports = ports[:1]
    with running:
        yield Listeners({"broker": plain, "tls": tls, "controller": controller}, authority)


def test_every_request_type_is_served() -> None:
    assert set(BY_KEY) == set(ApiKey)


@pytest.mark.parametrize("listener", ["broker", "controller"])
def test_advertised_apis_and_versions_match_the_table(node: Listeners, listener: str) -> None:
    rows = [api for api in served_on(listener) if api.key not in UNADVERTISED]
    with node.connect(listener) as raw:
        advertised = {
            entry.api_key: (entry.min_version, entry.max_version) for entry in raw.ask(ApiVersionsRequest(), 0).api_keys
        }
    assert advertised == {api.key: (ADVERTISED_FIRST.get(api.key, api.first), api.last) for api in rows}


@pytest.mark.parametrize(
    ("way", "code", "timestamp"),
    [
        ("broker", ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, -1),
        ("controller", ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, -1),
        ("tls", ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, -1),
        ("certificate", ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED, 0),
    ],
)
def test_delegation_token_requests_are_rejected(node: Listeners, way: str, code: ErrorCode, timestamp: int) -> None:
    """An anonymous client may not ask for tokens at all. A client with a certificate learns that they are disabled."""
    with node.connect(way) as raw:
        for key in (ApiKey.CREATE_DELEGATION_TOKEN, ApiKey.RENEW_DELEGATION_TOKEN, ApiKey.EXPIRE_DELEGATION_TOKEN):
            api = BY_KEY[key]
            for version in range(api.first, api.last + 1):
                response = raw.ask(api.request(), version)
                assert (response.error_code, response.expiry_timestamp_ms) == (code, timestamp), (key, version)
        # Kafka's controllers advertise this request, but have no handler for it.
        if way != "controller":
            assert raw.ask(BY_KEY[ApiKey.DESCRIBE_DELEGATION_TOKEN].request()).error_code == code


def test_describing_streams_groups_is_unsupported(node: Listeners) -> None:
    with node.connect() as raw:
        groups = raw.ask(StreamsGroupDescribeRequest(group_ids=["a", "b"])).groups
    assert groups == [DescribedGroup(group_id=name, error_code=ErrorCode.UNSUPPORTED_VERSION) for name in "ab"]


def test_alter_replica_log_dirs_answers_as_with_a_single_directory(node: Listeners) -> None:
    with node.connect() as raw:

        def move(path: str, topic: str = "t", index: int = 0) -> str:
            values = {"dirs": [{"path": path, "topics": [{"name": topic, "partitions": [index]}]}]}
            return ErrorCode(raw.ask(built(AlterReplicaLogDirsRequest, values, 2)).results[0].partitions[0].error_code).name

        raw.ask(CreateTopicsRequest(topics=[CreatableTopic(name="t", num_partitions=1, replication_factor=1)], timeout_ms=30_000))
        # The broker's only log directory.
        (own,) = (result.log_dir for result in raw.ask(DescribeLogDirsRequest(topics=None)).results)
        wait_until(lambda: move(own) == "NONE", "the replica to exist")
        assert move("/other") == move("relative") == move(f"{own}/") == move("/other", "unknown") == "LOG_DIR_NOT_FOUND"
        assert move(own, "unknown") == move(own, index=1) == "UNKNOWN_TOPIC_OR_PARTITION"

        # A cordoned directory accepts no new replicas. Resource type 4 is a broker.
        cordon = {"resource_type": 4, "resource_name": "1", "configs": [{"name": "cordoned.log.dirs", "value": own}]}
        assert raw.ask(built(IncrementalAlterConfigsRequest, {"resources": [cordon]}, 1)).responses[0].error_code == 0
        wait_until(lambda: move(own) == "INVALID_REPLICA_ASSIGNMENT", "the cordon to apply")
