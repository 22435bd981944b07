"""A board with TLS, logins and ACLs: on its own brokers, and on Apache Kafka with topics and rights that an operator made.

In secure mode each service logs in to Kafka as its own user.
"""

import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import log_guard
import pytest
import requests
from board_cli.services import GROUPS, SERVICES, TOPICS, dead_letter_topics
from confluent_kafka import KafkaError, Producer
from confluent_kafka.admin import AclBinding, AclOperation, AclPermissionType, AdminClient, NewTopic, ResourcePatternType
from expected_outages import expect_new_apache_kafka
from peers.apache_kafka import ApacheKafka
from redis import AuthenticationError, Redis
from running_board import OPEN_FORUM, EmbeddedBoard, embedded_board, given_board
from tinykraft.testing.certificates import CertificateAuthority
from tinykraft.testing.ports import free_ports
from tinykraft_wire.client.client_file import ClientFile
from tinykraft_wire.client.config_providers import ENVIRONMENT
from tinykraft_wire.client.rights import Right, missing_rights
from tinykraft_wire.protocol.acls import AclOperation as OnWire
from tinykraft_wire.protocol.acls import ResourceType
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's")
PASSWORD = "a-password-of-the-board"
LOGIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
QUEUES = [service.jobs_topic for service in SERVICES.values() if service.jobs]


def exercise(board: EmbeddedBoard) -> str:
    """Write through every publisher, and see it in every projection; returns the id of the post."""
    article_id = board.post()["id"]
    board.like(article_id, 1)
    board.comment(article_id)
    board.page(f"/a/{article_id}")
    assert board.must("verify").endswith("no difference\n")
    assert "article-topic" in board.must("groups")
    group_url = f"{board.urls['web']}/console/groups/popular"  # It answers 503 until every coordinator has been heard.
    wait_until(lambda: "article-topic" in requests.get(group_url, timeout=TIMEOUT_SECONDS).text, "the group in the console")
    return str(article_id)


def refusal(board: EmbeddedBoard, user: str, topic: str) -> int | None:
    """Produce a record as the Kafka user of a service, and return the error code, or None if the record is accepted."""
    file, answers = ClientFile.read(replace(board.layout, secure=True).client_file(user)), list[KafkaError | None]()
    producer = Producer({"bootstrap.servers": board.bootstrap_servers, **file.for_producer(), "log_level": 0})
    producer.produce(topic, b"{}", on_delivery=lambda error, _: answers.append(error))
    assert producer.flush(60) == 0
    return answers[0] and answers[0].code()


def denials(board: EmbeddedBoard) -> list[str]:
    """Return the lines in which the brokers logged a denied request."""
    logs = board.layout.paths.log_directory.glob("broker*.log")
    return [line for log in logs for line in log.read_text().splitlines() if "denied" in line]


def test_a_new_public_board_is_secured_and_each_service_has_its_own_rights(tmp_path: Path) -> None:
    log_guard.expect("supervisor", "without https:// passwords cross the network")
    log_guard.expect("broker", "denied WRITE on TOPIC 'article-topic' to 'User:popular'")
    environment = {"BOARD_PUBLIC_URL": "http://board.example.org", "BOARD_CONSOLE": "everybody", **OPEN_FORUM}
    with embedded_board(tmp_path / "my board", brokers=1, environment=environment) as board:
        exercise(board)
        assert denials(board) == []
        assert refusal(board, "popular", "article-topic") == KafkaError.TOPIC_AUTHORIZATION_FAILED
        assert refusal(board, "popular", "article-topic.popular.dlt") is None  # Its own dead letter topic.
        with Redis(port=board.layout.port_numbers.valkey_port) as valkey, pytest.raises(AuthenticationError):
            valkey.ping()
        secret = (board.layout.secrets.of("web") / "valkey-password").read_text().strip()
        commands = subprocess.run(["ps", "-eww", "-o", "args"], capture_output=True, text=True, check=True).stdout
        assert secret not in commands + board.logs(10_000)
        data = board.layout.data
        assert [path for path in (data, *data.iterdir(), *data.glob("*/db.sqlite3")) if path.stat().st_mode & 0o077] == []


@pytest.mark.soak
@pytest.mark.timeout(1800)
def test_board_switched_to_secure_mode_supports_drills_purge_backup_and_restore(tmp_path: Path) -> None:
    with embedded_board(tmp_path / "board") as board:
        before = exercise(board)
        board.down()
        # The switch to secure mode is killed halfway, and the next start must complete it.
        options = ("--secure", "--port-base", str(board.layout.port_base))
        with subprocess.Popen(board.command("up", *options), env=board.environment, stdout=subprocess.DEVNULL) as switching:
            wait_until(board.layout.secrets.jaas_file.exists, "the first secrets")
            switching.kill()
        wait_until(lambda: board.run("up", "--detach", *options[1:]).returncode == 0, "a start after the killed one")
        exercise(board)
        board.call("article", "DELETE", f"articles/{board.post()['id']}").raise_for_status()
        for command in (("drill", "worker-dies"), ("drill", "leader-dies"), ("purge",), ("republish",), ("jobs",), ("status",)):
            board.must(*command)
        assert denials(board) == []
        board.must("backup", str(tmp_path / "board.zip"))
    shutil.copytree(tmp_path / "board", tmp_path / "copy")
    EmbeddedBoard(tmp_path / "restored").must("restore", str(tmp_path / "board.zip"))
    # Both a copy of the directory and a restored backup must still be secured.
    for name, brokers in (("copy", 3), ("restored", 1)):
        with embedded_board(tmp_path / name, brokers=brokers) as other:
            assert other.made("article", "GET", f"articles/{before}")["id"] == before
            assert refusal(other, "popular", "article-topic") == KafkaError.TOPIC_AUTHORIZATION_FAILED
            exercise(other)
    with embedded_board(tmp_path / "board", environment={"BOARD_SECURE": "off"}) as plain:
        assert "article-topic" in AdminClient({"bootstrap.servers": plain.bootstrap_servers}).list_topics(timeout=30).topics
        exercise(plain)


@pytest.fixture
def managed(kafka_jars: None, tmp_path: Path) -> Iterator[tuple[str, AdminClient]]:
    """Start Apache Kafka as a hosted cluster. Yield the address of its SASL_SSL listener, and a super user's admin client."""
    kafka, (port,) = ApacheKafka(heap="512m"), free_ports(1)
    listeners = f"PLAINTEXT://{kafka.bootstrap_servers},USERS://127.0.0.1:{port}"
    kafka.overrides = CertificateAuthority(tmp_path).issue("broker").settings | {
        "listeners": f"{listeners},CONTROLLER://{kafka.bootstrap_controllers}",
        "advertised.listeners": listeners,
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,USERS:SASL_SSL,CONTROLLER:PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.users.plain.sasl.jaas.config": f'{LOGIN} user_board="{PASSWORD}";',
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:ANONYMOUS",
        "auto.create.topics.enable": "false",
        "offsets.topic.num.partitions": "3",
    }
    expect_new_apache_kafka()
    with kafka:
        yield f"127.0.0.1:{port}", AdminClient({"bootstrap.servers": kafka.bootstrap_servers, "log_level": 0})


def allow(operator: AdminClient, kind: str, names: list[str], *operations: str) -> None:
    rule = (ResourcePatternType.LITERAL, "User:board", "*")
    acls = [
        AclBinding(kind, name, *rule, AclOperation[operation], AclPermissionType.ALLOW)
        for name in names
        for operation in operations
    ]
    for future in operator.create_acls(acls).values():
        future.result(60)


def test_the_board_runs_on_apache_kafka_with_the_topics_and_acls_of_the_docs(
    managed: tuple[str, AdminClient], tmp_path: Path
) -> None:
    log_guard.expect("supervisor", "the board may not read the settings of")
    log_guard.expect("*", "[Aa]uthentication fail|[Aa]uthorization failed|cannot log in|ACLs are missing")
    log_guard.expect("*", "tasks run without share groups")
    address, operator = managed
    topics = [NewTopic(name, 3, 1, config={"retention.ms": "-1"}) for name in (*TOPICS, *dead_letter_topics())]
    for future in operator.create_topics([*topics, *(NewTopic(name, 1, 1) for name in QUEUES)]).values():
        future.result(60)
    allow(operator, "topic", [*TOPICS, *dead_letter_topics(), *QUEUES], "READ", "WRITE")
    allow(operator, "group", ["board-reader"], "DESCRIBE")
    # The first group's ACL is left out for now, so that the start must report it as missing.
    allow(operator, "group", [*GROUPS[1:], *QUEUES], "READ")
    file = tmp_path / "client.properties"
    board = EmbeddedBoard(tmp_path / "board", environment={"BOARD_KAFKA_CONFIG": str(file)})

    def start(password: str, *, in_variable: bool = False) -> "subprocess.CompletedProcess[str]":
        board.environment["KAFKA_PASSWORD"] = password if in_variable else ""
        written = "${env:KAFKA_PASSWORD}" if in_variable else password
        file.write_text(
            f"bootstrap.servers={address}\nsecurity.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nacks=all\ncompression.type=gzip\n"
            f'sasl.jaas.config={LOGIN} username="board" password="{written}";\nssl.truststore.location=ca.crt\n'
            f"config.providers=env\nconfig.providers.env.class={ENVIRONMENT}\n"
        )
        return board.run("up", "--detach", "--port-base", str(board.layout.port_base))

    try:
        for in_variable in (False, True):
            printed = start("not-the-password", in_variable=in_variable).stdout
            assert f"cannot log in at {address}" in printed and "not-the-password" not in printed
        assert f"READ on the group {GROUPS[0]}" in start(PASSWORD).stdout
        allow(operator, "group", [GROUPS[0]], "READ")
        group, security = [Right(OnWire.READ, ResourceType.GROUP, GROUPS[0])], ClientFile.read(file).security
        wait_until(lambda: not missing_rights(address, security, group), "the ACL on the broker")
        done = start(PASSWORD)
        assert done.returncode == 0, done.stdout + board.logs()
        del board.environment["BOARD_KAFKA_CONFIG"]  # the running board remembers it
        exercise(board)
        board.must("status")
        assert PASSWORD not in board.logs(10_000)

        board.down()
        board.environment["BOARD_KAFKA_CONFIG"] = str(file)
        done = start(PASSWORD, in_variable=True)
        assert done.returncode == 0, done.stdout + board.logs()
        exercise(board)
        assert PASSWORD not in board.logs(10_000)
    finally:
        board.down()
