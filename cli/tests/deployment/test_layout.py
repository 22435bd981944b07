"""Tests of `Layout`: the ports, commands and environment of each process of a board. No process is started.

A board is one installation of the message board: Kafka brokers, Valkey, and Django services. `processes()` gives a spec for each
process, and `ports()` maps each port to its user. Ports are offsets from `port_base`. The control port is where the web service
asks the supervisor to start drills (failure experiments).
"""

from pathlib import Path
from urllib.parse import unquote, urlsplit

import pytest
from board_cli.deployment.layout import Layout
from board_cli.deployment.ports import PORT_BASE, PORT_BASE_MAX
from board_cli.services import SERVICES


def test_the_default_ports_are_those_of_the_readme() -> None:
    layout = Layout(Path("/data"))
    assert layout.port_base == PORT_BASE
    assert layout.bootstrap_servers == "127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094"
    assert [layout.urls()[service] for service in ("article", "comment", "popular", "read-view")] == [
        f"http://127.0.0.1:{port}" for port in (8001, 8002, 8003, 8004)
    ]


@pytest.mark.parametrize("port_base", [1024, PORT_BASE, PORT_BASE_MAX])
def test_ports_are_distinct_and_in_range(port_base: int) -> None:
    ports = Layout(Path("/data"), port_base).ports()
    # Three ports each for the brokers' clients, controllers and metrics; Valkey and the control port; and for each service a web
    # process, a worker, and a third process if it has periodic jobs.
    assert len(ports) == 3 + 3 + 3 + 2 + sum(2 + service.jobs for service in SERVICES.values())
    assert all(1024 <= port <= 65535 for port in ports)


def test_ports_of_the_processes_match_the_list_of_ports() -> None:
    layout = Layout(Path("/data"))
    # The extra ports are the control port, the three controllers, and the three metrics endpoints.
    assert {spec.port for spec in layout.processes()} | {8016, 9095, 9096, 9097, 9404, 9405, 9406} == layout.ports().keys()
    urls = [spec.metrics_url for spec in layout.processes() if spec.name.startswith("broker-")]
    assert urls == [f"http://127.0.0.1:{port}/metrics" for port in (9404, 9405, 9406)]


def test_brokers_and_valkey_start_in_the_first_stage() -> None:
    stages = {spec.name: spec.stage for spec in Layout(Path("/data")).processes()}
    assert len(stages) == 3 + 1 + sum(2 + service.jobs for service in SERVICES.values())
    assert stages["broker-1"] == stages["broker-3"] == stages["valkey"] == min(stages.values())


def test_all_processes_listen_only_on_loopback() -> None:
    for spec in Layout(Path("/data")).processes():
        assert "0.0.0.0" not in " ".join(spec.command)
        assert "127.0.0.1" in " ".join(spec.command) or spec.command[2] in ("worker", "jobs")


def test_no_broker_is_started_with_an_external_cluster() -> None:
    layout = Layout(Path("/data"), external_broker="kafka.example:9092")
    assert not {"broker", "broker-1"} & {spec.name for spec in layout.processes()}
    assert 9092 not in layout.ports()
    assert layout.service_env(SERVICES["article"])["KAFKA_BOOTSTRAP_SERVERS"] == "kafka.example:9092"


def test_variables_meant_for_other_programs_are_not_inherited(monkeypatch: pytest.MonkeyPatch) -> None:
    foreign = {
        "KAFKA_LISTENERS": "PLAINTEXT://0.0.0.0:1",
        "CLUSTER_ID": "other",
        "DJANGO_SETTINGS_MODULE": "mysite.settings",
        "ALLOWED_HOSTS": "example.org",
        "DJANGO_SECRET_KEY": "of another project",
        "PYTHONPATH": "/mysite",
        "http_proxy": "http://proxy:3128",
    }
    for name, value in foreign.items():
        monkeypatch.setenv(name, value)
    for spec in Layout(Path("/data")).processes():
        assert not foreign.keys() & spec.env.keys(), spec.name


def test_allowed_variables_are_inherited(monkeypatch: pytest.MonkeyPatch) -> None:
    wanted = {
        "PATH": "/bin",
        "LC_ALL": "C.UTF-8",
        "LD_LIBRARY_PATH": "/opt/python/lib",
        "BOARD_ZONE": "UTC",
        "LOG_LEVEL": "DEBUG",
    }
    for name, value in wanted.items():
        monkeypatch.setenv(name, value)
    for spec in Layout(Path("/data")).processes():
        assert wanted.items() <= spec.env.items(), spec.name


def test_trusted_certificates_reach_the_services_by_their_absolute_path(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", "relay.pem")
    assert {spec.env["SSL_CERT_FILE"] for spec in Layout(Path("/data")).processes()} == {str(Path.cwd() / "relay.pem")}


def test_console_is_open_to_everybody_by_default_only_without_a_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    """The console is the web page that shows the Kafka cluster. A reverse proxy suggests that strangers can reach it."""
    monkeypatch.delenv("BOARD_PROXY", raising=False)
    monkeypatch.delenv("BOARD_CONSOLE", raising=False)
    layout = Layout(Path("/data"))
    assert layout.service_env(SERVICES["web"])["BOARD_CONSOLE"] == "everybody"
    monkeypatch.setenv("BOARD_PROXY", "10.0.0.2")
    assert "BOARD_CONSOLE" not in layout.service_env(SERVICES["web"])
    monkeypatch.setenv("BOARD_CONSOLE", "staff")
    monkeypatch.delenv("BOARD_PROXY")
    assert layout.service_env(SERVICES["web"])["BOARD_CONSOLE"] == "staff"


def test_web_gets_the_data_option_for_its_commands(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("BOARD_DATA", str(tmp_path))  # The default directory.
    assert Layout(tmp_path.resolve()).service_env(SERVICES["web"])["BOARD_DATA_OPTION"] == ""
    assert Layout(tmp_path / "my club").service_env(SERVICES["web"])["BOARD_DATA_OPTION"] == f" --data '{tmp_path / 'my club'}'"


def test_data_directory_may_contain_special_characters() -> None:
    """The name has a comma, which separates directories in `log.dirs`, and characters that end the path of a URL."""
    layout = Layout(Path("/내 자료, #1 100%?"))
    broker = next(spec for spec in layout.processes() if spec.name == "broker-1")
    assert "log.dir=/내 자료, #1 100%?/broker-1" in broker.command
    path = urlsplit(layout.service_env(SERVICES["article"])["DATABASE_URL"]).path
    assert unquote(path) == "//내 자료, #1 100%?/article/db.sqlite3"


def test_single_broker_uses_kafkas_standalone_defaults() -> None:
    layout = Layout(Path("/data"), brokers=1)
    broker = next(spec for spec in layout.processes() if spec.name == "broker")
    assert layout.bootstrap_servers == "127.0.0.1:9092"
    assert "controller.quorum.voters=1@127.0.0.1:9093" in broker.command
    assert not [word for word in broker.command if "replica" in word]


def test_three_brokers_form_a_quorum_with_three_replicas_and_min_isr_two(tmp_path: Path) -> None:
    layout = Layout(tmp_path)
    layout.paths.cluster_id_file.write_text("Ym9hcmQtZGVtby1jbHVzdA\n")
    brokers = [spec for spec in layout.processes() if spec.name.startswith("broker-")]
    assert [spec.name for spec in brokers] == ["broker-1", "broker-2", "broker-3"]
    for spec in brokers:
        assert spec.env["CLUSTER_ID"] == "Ym9hcmQtZGVtby1jbHVzdA"
        assert {
            "controller.quorum.voters=1@127.0.0.1:9095,2@127.0.0.1:9096,3@127.0.0.1:9097",
            "default.replication.factor=3",
            "offsets.topic.replication.factor=3",
            "min.insync.replicas=2",
        } <= set(spec.command)
    assert len({word for spec in brokers for word in spec.command if word.startswith("log.dir=")}) == 3


def test_only_services_with_a_database_get_a_database_url(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("DATABASE_URL", raising=False)
    layout = Layout(Path("/data"))
    assert layout.service_env(SERVICES["comment"])["DATABASE_URL"] == "sqlite:////data/comment/db.sqlite3"
    assert "DATABASE_URL" not in layout.service_env(SERVICES["popular"])


def test_only_the_service_with_the_keys_may_start_drills() -> None:
    layout = Layout(Path("/data"))
    given = {name for name, service in SERVICES.items() if "BOARD_CONTROL_URL" in layout.service_env(service)}
    assert given == {name for name, service in SERVICES.items() if service.keys}
    assert layout.service_env(SERVICES["web"])["BOARD_CONTROL_URL"] == f"http://127.0.0.1:{layout.port_numbers.control_port}"
