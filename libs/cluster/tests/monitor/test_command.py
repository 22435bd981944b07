"""Runs `tinykraft-monitor` against a real broker: its checks, its server, and its installation without the board."""

import json
import re
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from urllib.parse import urlsplit

import pytest
import requests
import wheels
from confluent_kafka import Consumer, Producer, TopicPartition
from tinykraft.testing import BrokerProcess, BrokerThread, Security
from tinykraft_cluster.monitor.command import build_parser, main
from tinykraft_cluster.monitor.http_server import CONNECTIONS_MAX
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = pytest.mark.ci
INSTALLED_BYTES_MAX = 30_000_000


@pytest.fixture(scope="module")
def broker() -> Iterator[BrokerProcess]:
    """A broker with two groups without members: `behind` has a lag of 3, and `done` has none."""
    with BrokerProcess() as broker:
        producer = Producer({"bootstrap.servers": broker.bootstrap_servers})
        for _ in range(5):
            producer.produce("orders", b"", partition=0)
        assert producer.flush(TIMEOUT_SECONDS) == 0
        producer.close()
        for group, offset in (("behind", 2), ("done", 5)):
            consumer = Consumer({"bootstrap.servers": broker.bootstrap_servers, "group.id": group})
            consumer.commit(offsets=[TopicPartition("orders", 0, offset)], asynchronous=False)
            consumer.close()
        yield broker


@pytest.fixture
def dead_address() -> Iterator[str]:
    with socket.socket() as bound:  # It refuses connections, because it does not listen.
        bound.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{bound.getsockname()[1]}"


def check(servers: str, *words: str) -> int:
    return main(["groups", "--bootstrap-server", servers, "--check", "--seconds", "1", *words])


@pytest.mark.full
def test_check_fails_for_a_group_in_trouble_unless_that_is_ignored(broker, capsys) -> None:
    assert check(broker.bootstrap_servers) == 1
    assert capsys.readouterr().out.startswith("group behind: no members: ")
    assert check(broker.bootstrap_servers, "--ignore", "beh.*", "--json") == 0
    document = json.loads(capsys.readouterr().out)
    assert (document["check"]["result"], [group["group_id"] for group in document["items"]]) == ("healthy", ["done"])


def test_check_tells_a_dead_cluster_from_wrong_options(dead_address, tmp_path, capsys) -> None:
    assert check(dead_address) == 3
    assert dead_address in capsys.readouterr().out
    assert check(dead_address, "--command-config", str(tmp_path / "missing.properties")) == 2
    assert "missing.properties" in capsys.readouterr().err
    assert check(dead_address, "done", "--ignore", "behind") == 2
    assert "but not both" in capsys.readouterr().err


@pytest.mark.full
def test_check_logs_in_with_a_clients_file_and_names_a_refused_login(tmp_path, capsys) -> None:
    with BrokerThread(security=Security("SASL_SSL", "SCRAM-SHA-512", users={"reader": ["describe group *"]})) as secured:
        file = Path(secured.client("reader").properties_file)
        assert check(secured.bootstrap_servers, "--command-config", str(file)) == 4
        assert "the cluster has no group" in capsys.readouterr().out
        wrong = tmp_path / "wrong.properties"
        wrong.write_text(file.read_text().replace('"reader"', '"nobody"'))
        assert check(secured.bootstrap_servers, "--command-config", str(wrong)) == 3
        assert "check the user, password and certificates" in capsys.readouterr().out


def test_server_listens_on_loopback_unless_a_host_is_named() -> None:
    def address(*words: str) -> tuple[str, int]:
        return build_parser().parse_args(["serve", "--bootstrap-server", "localhost:9092", *words]).listen

    assert address() == ("127.0.0.1", 8901)
    assert address("--listen", "9000") == ("127.0.0.1", 9000)
    assert address("--listen", "[::1]:9000") == ("::1", 9000)


@contextmanager
def serving(log: Path, servers: str, *words: str) -> Iterator[str]:
    """Run the server on a free port, and yield its URL. It must end cleanly when it is asked to."""
    command = [sys.executable, "-m", "tinykraft_cluster.monitor", "serve", "--bootstrap-server", servers, "--listen", "0", *words]
    with log.open("w") as output, subprocess.Popen(command, stderr=output) as process:
        try:
            wait_until(lambda: "/groups" in log.read_text(), "the server's address")
            yield re.findall(r"serving (\S+)/metrics", log.read_text())[0]
        finally:
            process.terminate()
    assert (process.returncode, "Traceback" in log.read_text()) == (0, False), log.read_text()


def get(url: str) -> requests.Response:
    return requests.get(url, timeout=TIMEOUT_SECONDS)


@pytest.mark.full
def test_server_reports_the_chosen_groups_and_an_outage(broker, tmp_path) -> None:
    with serving(tmp_path / "log", broker.bootstrap_servers, "--ignore", "done") as url:
        wait_until(lambda: "tinykraft_group_lag_seconds{" in get(f"{url}/metrics").text, "the lag in seconds")
        assert re.findall(r'lag_records\{.*group="(\w+)"\} (\S+)', get(f"{url}/metrics").text) == [("behind", "3.0")]
        [group] = get(f"{url}/groups").json()["items"]
        assert (group["group_id"], group["partitions"][0]["member"]) == ("behind", None)
        assert group["lag_seconds"] > 0

        broker.pause()
        try:
            wait_until(lambda: "tinykraft_cluster_up 0.0" in get(f"{url}/metrics").text, "the outage")
            assert broker.bootstrap_servers in get(f"{url}/groups").json()["failures"][0]
        finally:
            broker.resume()
        wait_until(lambda: 'group="behind"' in get(f"{url}/metrics").text, "the recovery")
    assert "WARNING no broker answers" in (tmp_path / "log").read_text()


def test_server_starts_during_an_outage_and_answers_despite_silent_clients(dead_address, tmp_path) -> None:
    with serving(tmp_path / "log", dead_address) as url, ExitStack() as clients:
        for _ in range(CONNECTIONS_MAX + 1):
            clients.enter_context(socket.create_connection(("127.0.0.1", urlsplit(url).port)))
        assert "tinykraft_cluster_up 0.0" in get(f"{url}/metrics").text
        assert [get(f"{url}/{path}").status_code for path in ("groups", "other")] == [503, 404]
        assert requests.post(f"{url}/metrics", timeout=TIMEOUT_SECONDS).status_code == 405


@pytest.mark.full
def test_monitor_installs_alone_in_under_30_megabytes(broker, tmp_path) -> None:
    checkout = wheels.clone_as_on_windows(tmp_path, "libs/cluster", "libs/wire", ".gitattributes")
    python = wheels.install(tmp_path, checkout / "libs/cluster")
    environment = python.parents[1]
    wheels.must(tmp_path, python, "-m", "compileall", "-q", environment / "lib")  # pip does that by default.
    assert sum(path.lstat().st_blocks * 512 for path in environment.rglob("*")) < INSTALLED_BYTES_MAX
    packages = {path.name for path in environment.glob("lib/*/site-packages/*")}
    assert packages & {"cryptography", "django"} == {"cryptography"}  # Without it, a store in PKCS12 would be refused.
    output = wheels.must(
        tmp_path, python.with_name("tinykraft-monitor"), "groups", "--bootstrap-server", broker.bootstrap_servers
    )
    assert output.splitlines()[1].split()[:6] == ["behind", "orders", "0", "2", "5", "3"]
