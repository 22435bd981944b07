"""A broker with the authorizer, ours or Apache Kafka, and users who log in with PLAIN. Only `admin` is a super user."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from peers.apache_kafka import ApacheKafka
from tinykraft.config.security import STANDARD_AUTHORIZER
from tinykraft.testing import BrokerProcess
from tinykraft.testing.ports import free_ports
from tinykraft_wire.protocol.acls import CLUSTER_NAME, Acl, AclOperation, AclPermissionType, PatternType, ResourceType
from tinykraft_wire.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from tinykraft_wire.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from tinykraft_wire.protocol.messages.describe_acls import DescribeAclsRequest
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from tinykraft_wire.protocol.messages.sasl_authenticate import SaslAuthenticateRequest
from tinykraft_wire.protocol.messages.sasl_handshake import SaslHandshakeRequest
from waiting import wait_until

from .conftest import OVERRIDES, Target
from .raw import Raw

USERS = ("admin", "nobody", "viewer", "member", "transactor", "creator", "alice", "bob", "carol")
MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule required"


def allow(user: str, operation: str, kind: str, name: str = CLUSTER_NAME) -> Acl:
    """A `name` that ends in a dash is a prefix."""
    pattern = PatternType.PREFIXED if name.endswith("-") else PatternType.LITERAL
    return Acl(ResourceType[kind], name, pattern, f"User:{user}", "*", AclOperation[operation], AclPermissionType.ALLOW)


@dataclass
class Guarded:
    """The addresses of its listeners: two with SASL, and one without."""

    name: str
    broker: str
    controller: str
    anonymous: str

    def raw(self, user: str, listener: str = "broker") -> Raw:
        raw = Raw(Target(self.name, getattr(self, listener)))
        assert raw.ask(SaslHandshakeRequest(mechanism="PLAIN")).error_code == 0, "PLAIN is not enabled"
        assert raw.ask(SaslAuthenticateRequest(auth_bytes=f"\0{user}\0secret".encode())).error_code == 0, "the login failed"
        return raw

    def settings(self, user: str) -> dict[str, Any]:
        """Return confluent-kafka settings that log in as this user."""
        login = {"sasl.mechanism": "PLAIN", "sasl.username": user, "sasl.password": "secret"}
        return {"bootstrap.servers": self.broker, "security.protocol": "SASL_PLAINTEXT", "log_level": 0, **login}

    def properties(self, user: str) -> str:
        """Return the text of a `--command-config` file that logs in as this user."""
        jaas = f'{MODULE} username="{user}" password="secret";'
        return f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={jaas}\n"

    def create(self, topic: str) -> Any:
        """Create a topic, wait until the broker knows it, and return its id."""
        wanted = CreatableTopic(name=topic, num_partitions=1, replication_factor=1)
        asked = MetadataRequest(topics=[MetadataRequestTopic(name=topic)], allow_auto_topic_creation=False)
        with self.raw("admin") as admin:
            (made,) = admin.ask(CreateTopicsRequest(topics=[wanted], timeout_ms=30_000)).topics
            wait_until(lambda: admin.ask(asked).topics[0].error_code == 0, f"{topic} to be known")
        return made.topic_id

    def grant(self, *acls: Acl) -> None:
        """Create ACLs and wait until the broker applies them."""
        fields = [field.name for field in AclCreation.FIELDS]
        with self.raw("admin") as admin:
            answer = admin.ask(CreateAclsRequest(creations=[AclCreation(**dict(zip(fields, acl, strict=True))) for acl in acls]))
            assert not any(result.error_code for result in answer.results), answer
        wait_until(lambda: self.acls() >= set(acls), "the ACLs to be known")

    def acls(self) -> set[Acl]:
        names = dict.fromkeys(("resource_name_filter", "principal_filter", "host_filter"))
        everything = DescribeAclsRequest(resource_type_filter=1, pattern_type_filter=1, operation=1, permission_type=1, **names)
        with self.raw("admin") as admin:
            return {
                Acl(
                    of.resource_type,
                    of.resource_name,
                    of.pattern_type,
                    acl.principal,
                    acl.host,
                    acl.operation,
                    acl.permission_type,
                )
                for of in admin.ask(everything).resources
                for acl in of.acls
            }


@contextmanager
def guarded(name: str) -> Iterator[Guarded]:
    """Start a broker with the authorizer. `name` is "ours" or "apache_kafka"."""
    port, *ports = free_ports(3)
    broker, controller = (f"127.0.0.1:{listener_port}" for listener_port in ports)
    users = " ".join(f'user_{user}="secret"' for user in USERS)
    jaas = f'{MODULE} username="admin" password="secret" {users};'
    plain = f"PLAINTEXT://127.0.0.1:{port}"
    overrides = OVERRIDES | {
        "listeners": f"{plain},USERS://{broker},CONTROLLER://{controller}",
        "advertised.listeners": f"{plain},USERS://{broker}",
        "controller.quorum.voters": f"1@{controller}",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        "inter.broker.listener.name": "USERS",
        "sasl.enabled.mechanisms": "PLAIN",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "sasl.mechanism.controller.protocol": "PLAIN",
        "listener.name.users.plain.sasl.jaas.config": jaas,
        "listener.name.controller.plain.sasl.jaas.config": jaas,
        "authorizer.class.name": STANDARD_AUTHORIZER,
        "super.users": "User:admin",
    }
    running = BrokerProcess(overrides, port=port) if name == "ours" else ApacheKafka(overrides=overrides)
    if isinstance(running, ApacheKafka):
        running.ports = [port]
    with running:
        yield Guarded(name, broker, controller, running.bootstrap_servers)
