"""Conformance tests of ACLs and quotas through librdkafka, Kafka's tools and ours, against tinykraft and Apache Kafka.

`guarded()` starts either broker with the authorizer and SASL logins; only `admin` is a super user. On it, `create` makes a topic,
`grant` adds ACLs, `settings(user)` configures librdkafka, and `raw(user)` opens a connection whose `ask` sends one request.
`allow(user, operation, resource type, name)` makes an ACL, in which a name that ends in a dash is a prefix.
`built(cls, values, version)` builds a request from dicts.
"""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka import admin as rd
from peers.apache_kafka import tool
from repeats import soak_after
from tinykraft.cli.main import main
from tinykraft.node.controller_channel import _envelope, _opened, _sender
from tinykraft.principal import Principal
from tinykraft.server.services import RequestContext
from tinykraft_wire.protocol.messages.alter_client_quotas import AlterClientQuotasRequest
from tinykraft_wire.protocol.messages.create_topics import CreateTopicsRequest
from tinykraft_wire.protocol.messages.describe_client_quotas import DescribeClientQuotasRequest
from tinykraft_wire.protocol.messages.fetch import FetchRequest
from tinykraft_wire.protocol.messages.produce import ProduceRequest
from tinykraft_wire.record.builder import build_batch
from waiting import wait_until

from .every_api import built
from .guarded import Guarded, allow, guarded

WAIT_S = 60
Command = Callable[..., list[str]]


@pytest.fixture(scope="module", params=soak_after(1, ["ours", "apache_kafka"]))
def broker(request: pytest.FixtureRequest) -> Iterator[Guarded]:
    if request.param == "apache_kafka":
        request.getfixturevalue("kafka_jars")
    with guarded(request.param) as running:
        yield running


@pytest.fixture
def as_admin(broker: Guarded, tmp_path: Path) -> tuple[str, ...]:
    (tmp_path / "admin.properties").write_text(broker.properties("admin"))
    return "--bootstrap-server", broker.broker, "--command-config", str(tmp_path / "admin.properties")


@pytest.fixture
def our_tool(as_admin: tuple[str, ...], capsys: pytest.CaptureFixture[str]) -> Command:
    def run(name: str, arguments: str) -> list[str]:
        capsys.readouterr()
        assert main([name, *as_admin, *arguments.split()]) == 0
        return sorted(line.strip() for line in capsys.readouterr().out.splitlines())

    return run


@pytest.fixture
def kafkas_tool(as_admin: tuple[str, ...], kafka_jars: str) -> Command:
    def run(name: str, arguments: str) -> list[str]:
        done = tool(name, *as_admin, *arguments.split())
        assert done.returncode == 0, done.stdout + done.stderr
        return sorted(line.strip() for line in done.stdout.splitlines())

    return run


def delivery_error(producer: Producer, topic: str) -> int:
    """Produce one record and return the error code of its delivery, or 0."""
    errors: list[Any] = []
    try:
        producer.produce(topic, b"v", on_delivery=lambda error, message: errors.append(error))
    except KafkaException as refusal:  # librdkafka raises at once if the topic's metadata has already arrived with the error.
        return refusal.args[0].code()
    assert producer.flush(WAIT_S) == 0
    return errors[0].code() if errors[0] else 0


@pytest.mark.full
def test_user_can_write_and_read_allowed_topics_until_the_acls_are_removed(broker: Guarded, our_tool: Command) -> None:
    broker.create("orders")
    broker.create("secrets")
    our_tool("acls", "--add --allow-principal User:alice --producer --consumer --topic orders --group billing")
    wait_until(lambda: allow("alice", "READ", "GROUP", "billing") in broker.acls(), "the ACLs")
    producer = Producer(broker.settings("alice") | {"enable.idempotence": True})
    assert list(producer.list_topics(timeout=WAIT_S).topics) == ["orders"]
    assert (delivery_error(producer, "orders"), delivery_error(producer, "secrets")) == (0, KafkaError.TOPIC_AUTHORIZATION_FAILED)
    consumer = Consumer(broker.settings("alice") | {"group.id": "billing", "auto.offset.reset": "earliest"})
    try:
        consumer.subscribe(["orders"])
        assert consumer.poll(WAIT_S).value() == b"v"
        assert consumer.commit(asynchronous=False) == [TopicPartition("orders", 0, 1)]
        our_tool("acls", "--remove --force --allow-principal User:alice --operation Read --topic orders")
        assert consumer.poll(WAIT_S).error().code() == KafkaError.TOPIC_AUTHORIZATION_FAILED
    finally:
        consumer.close()


@pytest.mark.full
def test_transaction_needs_an_acl_on_its_id_but_none_on_the_cluster(broker: Guarded) -> None:
    broker.create("ledger")
    broker.grant(allow("bob", "WRITE", "TOPIC", "ledger"), allow("bob", "WRITE", "TRANSACTIONAL_ID", "bob-"))
    producer = Producer(broker.settings("bob") | {"transactional.id": "bob-1"})
    producer.init_transactions(WAIT_S)
    producer.begin_transaction()
    assert delivery_error(producer, "ledger") == 0
    producer.commit_transaction(WAIT_S)
    # A second transaction can begin only after the markers of the first are written, so this checks those too.
    producer.begin_transaction()
    assert delivery_error(producer, "ledger") == 0
    producer.abort_transaction(WAIT_S)
    with pytest.raises(KafkaException) as refused:
        Producer(broker.settings("bob") | {"transactional.id": "carol-1"}).init_transactions(WAIT_S)
    assert refused.value.args[0].code() == KafkaError.TRANSACTIONAL_ID_AUTHORIZATION_FAILED


def test_controller_authorizes_the_client_named_in_a_forwarded_envelope(broker: Guarded) -> None:
    """A broker forwards an admin request to the controller in an Envelope, with the client's principal and address.

    The test builds that with the broker's own helpers, for a non-ASCII user name. 7 is the version of CreateTopics.
    """
    broker.grant(*(allow("지수", "CREATE", "TOPIC", "sent")._replace(host=host) for host in ("10.0.0.7", "0:0:0:0:0:0:0:1")))
    topic = {"name": "sent", "num_partitions": 1, "replication_factor": 1}
    request = built(CreateTopicsRequest, {"topics": [topic], "validate_only": True}, 7)
    codes = []
    with broker.raw("admin", "controller") as node:
        for name, host in (("지수", "10.0.0.7"), ("지수", "::1"), ("지수", "10.0.0.8"), ("bob", "10.0.0.7")):
            client = RequestContext(7, "client", host, "USERS", print, principal=Principal(name))
            answer: Any = _opened(request, 7, node.ask(_envelope(request, 7, "client", *_sender(client))))
            codes.append(answer.topics[0].error_code)
    assert codes == [0, 0, KafkaError.TOPIC_AUTHORIZATION_FAILED, KafkaError.TOPIC_AUTHORIZATION_FAILED]


def test_librdkafka_administers_acls(broker: Guarded) -> None:
    admin = rd.AdminClient(broker.settings("admin"))
    kinds, entry = rd.ResourcePatternType, ("User:rd", "*", rd.AclOperation.READ, rd.AclPermissionType.DENY)
    acls = [
        rd.AclBinding(rd.ResourceType.GROUP, *pattern, *entry) for pattern in (("rd", kinds.PREFIXED), ("rd-1", kinds.LITERAL))
    ]
    assert [future.result(WAIT_S) for future in admin.create_acls(acls).values()] == [None, None]

    def wanted(name: str, kind: Any) -> rd.AclBindingFilter:
        return rd.AclBindingFilter(rd.ResourceType.ANY, name, kind, None, None, rd.AclOperation.ANY, rd.AclPermissionType.ANY)

    wait_until(lambda: sorted(admin.describe_acls(wanted("rd-1", kinds.MATCH)).result(WAIT_S)) == sorted(acls), "both ACLs")
    assert admin.describe_acls(wanted("rd-1", kinds.ANY)).result(WAIT_S) == acls[1:]
    assert [future.result(WAIT_S) for future in admin.delete_acls([wanted("rd-2", kinds.MATCH)]).values()] == [acls[:1]]


@pytest.mark.soak
def test_our_acls_tool_prints_the_same_as_kafkas(broker: Guarded, our_tool: Command, kafkas_tool: Command) -> None:
    resources = "--topic tool- --group tool- --transactional-id tool- --resource-pattern-type prefixed"
    add = f"--add --allow-principal User:tool --allow-host 10.0.0.1 --producer --consumer {resources}"

    def wait_for(count: int) -> None:
        wait_until(lambda: sum(acl.principal == "User:tool" for acl in broker.acls()) == count, f"{count} ACLs")

    added = kafkas_tool("acls", add)
    wait_for(7)
    for arguments in (add, "--list", "--list --principal User:tool --topic tool-1 --resource-pattern-type match"):
        assert our_tool("acls", arguments) == kafkas_tool("acls", arguments)
    assert kafkas_tool("acls", f"--remove --force {resources}") == []
    wait_for(0)
    assert our_tool("acls", add) == added


@pytest.mark.soak
def test_both_tools_set_quotas(broker: Guarded, our_tool: Command, kafkas_tool: Command) -> None:
    entity = "--entity-type users --entity-name tool --entity-type clients --entity-default"
    kafkas_tool("configs", f"--alter {entity} --add-config producer_byte_rate=1024,request_percentage=200")
    wait_until(lambda: our_tool("configs", f"--describe {entity}"), "the quotas")
    our_tool("configs", f"--alter {entity} --add-config consumer_byte_rate=2048 --delete-config request_percentage")
    wait_until(lambda: "consumer_byte_rate=2048.0" in our_tool("configs", f"--describe {entity}")[0], "the quota")
    (line,) = kafkas_tool("configs", f"--describe {entity}")
    assert sorted(line.partition(" are ")[2].split(", ")) == ["consumer_byte_rate=2048.0", "producer_byte_rate=1024.0"]


def alter_quota(broker: Guarded, entity: dict[str, str | None], key: str, value: float) -> int:
    """Set one quota, and return the error code. An entity name of None is the default entity."""
    parts = [{"entity_type": kind, "entity_name": name} for kind, name in entity.items()]
    values = {"entries": [{"entity": parts, "ops": [{"key": key, "value": value}]}]}
    with broker.raw("admin") as admin:
        return int(admin.ask(built(AlterClientQuotasRequest, values, 1)).entries[0].error_code)


@pytest.mark.parametrize(
    ("entity", "key", "value"),
    [
        ({}, "producer_byte_rate", 1),
        ({"user": ""}, "producer_byte_rate", 1),
        ({"group": "g"}, "producer_byte_rate", 1),
        ({"user": "u", "ip": "10.0.0.1"}, "producer_byte_rate", 1),
        ({"ip": None}, "producer_byte_rate", 1),
        ({"user": "u"}, "connection_creation_rate", 1),
        ({"user": "u"}, "producer_byte_rate", 0),
        ({"user": "u"}, "producer_byte_rate", 1.5),
        ({"user": "u"}, "producer_byte_rate", float("inf")),
    ],
)
def test_invalid_quota_is_rejected(broker: Guarded, entity: dict[str, str | None], key: str, value: float) -> None:
    assert alter_quota(broker, entity, key, value) == KafkaError.INVALID_REQUEST


def test_clients_over_their_quotas_get_a_throttle_time(broker: Guarded) -> None:
    broker.create("metered")
    broker.grant(allow("carol", "ALL", "TOPIC", "metered"))
    for key in ("producer_byte_rate", "consumer_byte_rate"):
        assert alter_quota(broker, {"user": "carol"}, key, 1000) == 0
    of_carol = built(DescribeClientQuotasRequest, {"components": [{"entity_type": "user", "match": "carol"}]}, 1)
    data = {"name": "metered", "partition_data": [{"records": build_batch([(None, bytes(9000))], 1000)}]}
    produce = built(ProduceRequest, {"acks": -1, "timeout_ms": 30_000, "topic_data": [data]}, 12)
    fetch = built(FetchRequest, {"topics": [{"topic": "metered", "partitions": [{"partition_max_bytes": 9500}]}]}, 12)
    with broker.raw("admin") as admin, broker.raw("carol") as writer, broker.raw("carol") as reader:
        wait_until(lambda: [len(entry.values) for entry in admin.ask(of_carol).entries] == [2], "the quotas")
        wait_until(lambda: admin.ask(produce, 12).responses[0].partition_responses[0].error_code == 0, "a leader")
        # A burst of ten seconds' quota is allowed, and the second request exceeds it.
        first, second = writer.ask(produce, 12), writer.ask(produce, 12)
        assert (first.throttle_time_ms, second.responses[0].partition_responses[0].error_code) == (0, 0)
        assert 5000 < second.throttle_time_ms < 9000
        first, second = reader.ask(fetch, 12), reader.ask(fetch, 12)
        assert (first.throttle_time_ms, len(first.responses), second.responses) == (0, 1, [])
        assert 5000 < second.throttle_time_ms < 10_000
