"""Tests that the Docker image of tinykraft, the project's broker, can replace Kafka's: in Testcontainers and `docker run`.

`LocalKafkaContainer` is Testcontainers' KafkaContainer with this image, `docker(...)` runs a Docker command and returns its
output, and `engine` skips the tests without Docker.
"""

import os
import subprocess
from contextlib import closing
from pathlib import Path

import pytest
from board_cli.services import ROOT
from broker_image import IMAGE, LOOPBACK, LocalKafkaContainer, build, docker
from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, ConfigResource
from peers import java
from tinykraft.cli.main import COMMANDS
from waiting import wait_until

TIMEOUT_SECONDS = 60
JAVA_CASES = ["apache", "confluent", "sasl", "zookeeper", "kraft", "listener"]  # The container set-ups in KafkaModules.java.


@pytest.fixture(scope="module", autouse=True)
def _image(engine: None) -> None:
    build()


def round_trip(container: LocalKafkaContainer, security: dict[str, str]) -> str:
    """Write a record, read it in a group, and return the cluster's id."""
    settings = {"bootstrap.servers": container.get_bootstrap_server(), **security}
    with closing(Producer(settings)) as producer:
        producer.produce("orders", b"one")
        assert producer.flush(TIMEOUT_SECONDS) == 0
    with closing(Consumer({**settings, "group.id": "readers", "auto.offset.reset": "earliest"})) as consumer:
        consumer.subscribe(["orders"])
        assert consumer.poll(TIMEOUT_SECONDS).value() == b"one"
        return consumer.list_topics(timeout=TIMEOUT_SECONDS).cluster_id


def test_testcontainers_python_starts_it_in_zookeeper_mode() -> None:
    acls = {"KAFKA_AUTHORIZER_CLASS_NAME": "kafka.security.authorizer.AclAuthorizer", "KAFKA_SUPER_USERS": "User:ANONYMOUS"}
    with LocalKafkaContainer().with_envs(KAFKA_BROKER_ID="7", TINYKRAFT_LOG_LEVEL="ERROR", **acls) as container:
        round_trip(container, {})
        output, errors = container.get_logs()
        assert b"[KafkaServer id=7] started" in output
        assert b"cluster of its own" in errors  # The broker ignores ZooKeeper, and says so.
        assert b"tc-start.sh" not in errors, "a line of the library's script failed"


def test_testcontainers_python_starts_it_in_kraft_mode() -> None:
    with LocalKafkaContainer().with_kraft() as container:
        assert round_trip(container, {}) == container.cluster_id
        assert b"the record loop is compiled" in b"".join(container.get_logs())
        admin = AdminClient({"bootstrap.servers": container.get_bootstrap_server()})
        (settings,) = admin.describe_configs([ConfigResource("broker", "1")]).values()
        assert settings.result(TIMEOUT_SECONDS)["log.record.validation.enable"].value == "true"


def test_image_has_no_compiler() -> None:
    search = "command -v cc gcc cython; echo searched"
    assert docker("run", "--rm", "--entrypoint", "bash", IMAGE, "-c", search).strip() == "searched"


def test_a_start_script_can_add_a_scram_user() -> None:
    """As Testcontainers for Node.js does it, with hyphens in the name of a variable."""
    variable = "KAFKA_LISTENER_NAME_PLAINTEXT_SCRAM-SHA-512_SASL_JAAS_CONFIG"

    class WithUser(LocalKafkaContainer):
        def configure(self) -> None:
            self.security_protocol_map = "BROKER:PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT"
            super().configure()
            # Add the user to the format command. The final `env` prints the environment, which the last assertion checks.
            self.boot_command = self.boot_command.replace(" -c ", ' --add-scram "SCRAM-SHA-512=[name=a,password=b]" -c ') + "env"

    container = WithUser().with_kraft().with_env("KAFKA_SASL_ENABLED_MECHANISMS", "SCRAM-SHA-512")
    with container.with_env(variable, "org.apache.kafka.common.security.scram.ScramLoginModule required;"):
        login = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "a", "sasl.password": "b"}
        round_trip(container, {"security.protocol": "SASL_PLAINTEXT", **login})
        assert variable.encode() in container.get_logs()[0]


def test_a_broker_that_cannot_start_is_not_reported_as_ready() -> None:
    with pytest.raises(RuntimeError, match="exited"), LocalKafkaContainer().with_env("KAFKA_LOG_DIRS", "/etc/passwd"):
        pass


@pytest.mark.parametrize(
    ("artifact", "version", "cases"),
    [
        ("testcontainers-kafka", "2.0.3", JAVA_CASES[:2]),
        pytest.param("testcontainers-kafka", "2.0.3", JAVA_CASES[2:], marks=pytest.mark.soak),
        pytest.param("kafka", "1.21.4", JAVA_CASES, marks=pytest.mark.soak),
    ],
)
def test_testcontainers_java_starts_it(artifact: str, version: str, cases: list[str], tmp_path: Path) -> None:
    try:
        java.libs()
        jars = java.jars_of_testcontainers(artifact, version)
    except java.PeerMissing as missing:
        pytest.skip(f"Testcontainers for Java: {missing}")
    classes = java.compiled(Path(__file__).with_name("KafkaModules.java"), jars)
    # The library writes its settings into the home directory. Ryuk and the start-up checks would pull images.
    arguments = [*java.PROGRAM_FLAGS, f"-Duser.home={tmp_path}", "KafkaModules", IMAGE, *cases]
    switches = {"RYUK_DISABLED": "true", "CHECKS_DISABLE": "true", "HOST_OVERRIDE": LOOPBACK}
    environment = os.environ | {f"TESTCONTAINERS_{name}": value for name, value in switches.items()}
    command = java.java(arguments, classpath=[classes, *jars])
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=240, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert [line for line in done.stdout.splitlines() if line.startswith("read ")] == [f"read {case}" for case in cases]


def test_image_without_settings_serves_kafkas_scripts_and_stops_cleanly() -> None:
    name = docker("run", "--detach", "--network=none", "--read-only", "--volume=/var/lib/kafka/data", IMAGE).strip()
    server = ("--bootstrap-server", "localhost:9092")
    try:
        wait_until(lambda: "Kafka Server started" in docker("logs", name), "the ready line", TIMEOUT_SECONDS)
        assert docker("logs", name).startswith("ready localhost:9092 ")
        # A published port needs every interface. The kernel writes 0.0.0.0:9092 in hexadecimal.
        assert " 00000000:2384 " in docker("exec", name, "cat", "/proc/net/tcp")
        docker("exec", name, "kafka-broker-api-versions", *server)
        created = docker("exec", name, "/opt/kafka/bin/kafka-topics.sh", *server, "--create", "--topic", "orders")
        assert created == "Created topic orders.\n"
        docker("kill", "--signal=TERM", name)
        assert docker("wait", name) == "0\n"
    finally:
        docker("rm", "--force", "--volumes", name)


def shell(script: str) -> str:
    return docker("run", "--rm", "--network=none", IMAGE, "sh", "-c", script)


def test_no_program_hides_a_command_of_tinykraft() -> None:
    """Only `groups` is both a subcommand and a program on the image's PATH, and the entry point must run the subcommand."""
    assert shell(f"type -P {' '.join(COMMANDS)}; true") == "/usr/bin/groups\n"
    assert "tinykraft groups" in docker("run", "--rm", "--network=none", IMAGE, "groups", "--help")
    assert "tinykraft COMMAND" in docker("run", "--rm", "--network=none", IMAGE, "--help")


def test_image_contains_only_the_broker_and_its_dependencies() -> None:
    installed = shell("cd /opt/venv/lib/*/site-packages && ls -d *.dist-info").lower().split()
    needed = {"tinykraft", "crc32c", "cramjam", "uvloop", "pyjwt", "cryptography", "cffi", "pycparser"}
    assert {name.partition("-")[0] for name in installed} == needed
    others = shell("find /app /tmp /var/lib/kafka/data -mindepth 1; find /opt -name tests -o -path '*/board*'")
    # Of the board, it has only what docker-compose.yml runs: the parent process for drills, and the scripts.
    scripts = {f"/opt/board/scripts/{path.name}" for path in ROOT.glob("deploy/compose/scripts/*")}
    assert set(others.split()) == {"/opt/board", "/opt/board/container_parent.py", "/opt/board/scripts", *scripts}
