"""Tests `tinykraft test-cluster` as a test in another language uses it: through a process, a line of JSON, and HTTP.

The command starts Kafka brokers, prints one line of JSON with their addresses, a control URL and a token, and runs until its
standard input is closed. Its HTTP API manages topics and nodes and injects faults. `call("POST /path", status, **fields)` sends
the fields as JSON, asserts the status (200 by default), and returns the response's JSON.
"""

import http.client
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from functools import cached_property
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Consumer, KafkaError, Producer
from confluent_kafka.admin import AdminClient
from interrupting import OWN_CONSOLE, WINDOWS, interrupt, is_running
from tinykraft.testing import ports
from waiting import wait_until

pytestmark = pytest.mark.full
# With -P, as in the installed script, the working directory is not on the module path.
COMMAND = [sys.executable, "-P", "-m", "tinykraft.cli.main", "test-cluster"]
TIMEOUT_S = 120
POSIX_SOAK = [pytest.mark.soak, pytest.mark.skipif(WINDOWS, reason="Windows cannot send this signal")]


class Command:
    """A running `tinykraft test-cluster`, whose temporary files are in `temporary`."""

    def __init__(self, process: subprocess.Popen, temporary: Path) -> None:
        self.process, self.temporary = process, temporary

    @cached_property
    def line(self) -> dict[str, Any]:
        """The line of JSON that the command prints when the cluster is ready."""
        line = self.process.stdout.readline()
        assert line, self.process.stderr.read()
        return json.loads(line)

    def send(self, route: str, body: Any = None, headers: dict[str, str] | None = None) -> http.client.HTTPConnection:
        """Send a request without waiting for its response, which `result_of` reads."""
        connection = http.client.HTTPConnection(self.line["control_url"].removeprefix("http://"), timeout=TIMEOUT_S)
        connection.request(*route.split(), body, {"Authorization": f"Bearer {self.line['token']}"} | (headers or {}))
        return connection

    def __call__(self, route: str, status: int = 200, **fields: object) -> Any:
        return result_of(self.send(route, json.dumps(fields)), status)

    def states(self) -> list[str]:
        return [node["state"] for node in self("GET /nodes")["nodes"]]

    def nodes(self) -> list[Path]:
        """Return the processes whose arguments name the command's directory."""
        found = []
        for path in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                if bytes(self.temporary) + b"/" in (path / "cmdline").read_bytes():
                    found.append(path)
        return found

    def has_data(self) -> bool:
        return any(self.temporary.glob("tinykraft-test-cluster-*"))


def result_of(connection: http.client.HTTPConnection, status: int = 200) -> Any:
    with closing(connection), connection.getresponse() as response:
        result = json.load(response)
    assert response.status == status, result
    return result


@contextmanager
def started(temporary: Path, *options: str, **arguments: object) -> Iterator[Command]:
    """Run the command with these options during the block, and then check that it has removed its data."""
    # The command must share the port reservations of the tests that run beside it.
    ports = Path(tempfile.gettempdir()) / f"tinykraft-ports-{0 if WINDOWS else os.getuid()}"
    if WINDOWS:  # A symbolic link needs a privilege there.
        ports.touch()
        (temporary / ports.name).hardlink_to(ports)
    else:
        (temporary / ports.name).symlink_to(ports)
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE) | OWN_CONSOLE | arguments
    environment = os.environ | {"TMPDIR": str(temporary)}
    with subprocess.Popen([*COMMAND, *options], **pipes, text=True, env=environment, start_new_session=True) as process:
        try:
            yield (command := Command(process, temporary))
        finally:
            if process.poll() is None:
                interrupt(process)
        if WINDOWS and process.stdout and not process.stdout.closed:
            process.stdout.read()  # Ends when the process that cleans up after the command has exited too.
    assert not command.has_data()


def produce(client: dict[str, Any], topic: str = "orders") -> int | None:
    """Produce a record with the client settings that the command gave, and return the error code, or None on success."""
    errors = []
    producer = Producer(client["librdkafka_properties"] | {"client.id": "shop", "log_level": 0})
    producer.produce(topic, b"tea", partition=0, on_delivery=lambda error, _: errors.append(error and error.code()))
    assert producer.flush(TIMEOUT_S) == 0
    return errors[0]


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Command]:
    with started(tmp_path_factory.mktemp("command"), "--topic=orders:2", "--topic=tiny:1:1:max.message.bytes=20") as command:
        yield command


@pytest.fixture
def call(shared: Command) -> Command:
    """The module's shared command, after a reset of its cluster."""
    shared("POST /reset")
    return shared


def test_topics_are_created_described_and_deleted(call: Command) -> None:
    assert call("GET /topics/orders/partitions/1?timeout_s=0") == {"leader": 1, "isr": [1], "replicas": [1]}
    assert produce(call.line, "tiny") == KafkaError.MSG_SIZE_TOO_LARGE
    name = call("POST /topics", configs={"max.message.bytes": 20})["name"]
    assert produce(call.line, name) == KafkaError.MSG_SIZE_TOO_LARGE
    call("POST /topics", name=name, replace=True)
    assert produce(call.line, name) is None
    call(f"DELETE /topics/{name}")
    call("POST /topics", name=name)


def test_faults_and_requests_outlast_a_restart(call: Command) -> None:
    fault = call("POST /faults/disconnect", api="Produce", when="after", topic="orders")["id"]
    call("POST /faults/fail?api=Produce&error=19&times=2&client_id=shop")  # Error 19 is NOT_ENOUGH_REPLICAS.
    call("POST /faults/delay", api="Produce", seconds=3600, client_id="another")
    waiting = call.send(f"POST /faults/{fault}/wait")
    call("POST /nodes/1/pause")
    call("POST /nodes/1/restart")
    assert produce(call.line) is None
    assert result_of(waiting) == call(f"DELETE /faults/{fault}") == {"id": fault, "hits": 1}
    assert [request["fault"] for request in call("GET /requests?api=Produce")["requests"]] == [
        "disconnect after",
        "fail",
        "fail",
        None,
    ]
    call("DELETE /requests")
    assert call("GET /requests?api=Produce")["count"] == 0


def test_a_fixed_port_and_a_clean_state(tmp_path: Path) -> None:
    (port,) = ports.free_ports(1)
    ports._release(port)  # The command reserves it itself.
    with started(tmp_path, f"--port={port}", "--topic=orders", "--topic=__own") as call:
        settings = {"bootstrap.servers": f"127.0.0.1:{port}", "log_level": 0}
        assert call.line["bootstrap_servers"] == settings["bootstrap.servers"]
        assert produce(call.line) is None
        for protocol in ("classic", "consumer"):
            static_member = {"group.id": protocol, "group.protocol": protocol, "group.instance.id": "first"}
            with closing(Consumer(settings | static_member | {"auto.offset.reset": "earliest"})) as consumer:
                consumer.subscribe(["orders"])
                assert consumer.poll(TIMEOUT_S).value() == b"tea"
        call("POST /nodes/1/pause")
        assert all("POST /reset" in call(route, 409)["error"] for route in ("DELETE /groups", "DELETE /topics"))
        call("POST /reset")
        assert call("DELETE /groups") == {"deleted": ["classic", "consumer"]}
        assert call("DELETE /topics") == {"deleted": ["__own", "orders"]}
        admin = AdminClient(settings)
        assert list(admin.list_topics(timeout=TIMEOUT_S).topics) == ["__consumer_offsets"]
        assert admin.list_consumer_groups().result(TIMEOUT_S).valid == []
        assert call("DELETE /groups") == call("DELETE /topics") == {"deleted": []}


def test_clearing_faults_releases_delayed_responses_and_waiting_calls(call: Command) -> None:
    delay = call("POST /faults/delay", api="Produce", seconds=3600, times=None)["id"]
    rebalance = call("POST /faults/rebalance", group="nobody")["id"]
    assert "none arrived" in call(f"POST /faults/{rebalance}/wait", 504, timeout_s=0)["error"]
    waiting = call.send(f"POST /faults/{rebalance}/wait?timeout_s=3600")
    with ThreadPoolExecutor() as pool:
        produced = pool.submit(produce, call.line)
        call(f"POST /faults/{delay}/wait")
        call("DELETE /faults")
        assert produced.result() is None
    assert "cleared" in result_of(waiting, 504)["error"]


@pytest.mark.parametrize(
    ("route", "body", "status", "text"),
    [
        ("GET /node", "", 404, "GET / lists"),
        ("GET /nodes/1/kill", "", 405, "takes POST"),
        ("POST /nodes/1,7/kill", "", 404, "the nodes are [1]"),
        ("POST /nodes/one/kill", "", 400, "1,2,3"),
        ("POST /nodes/1/kill", '{"now":true}', 400, "no field 'now'"),
        ("POST /nodes", '{"roles":"controller"}', 400, "--dynamic-quorum"),
        ("POST /nodes", '{"settings":{"log.dirs":"x"}}', 400, "leave that setting out"),
        ("DELETE /nodes/1", "", 400, "last broker"),
        ("POST /network/heal", "", 409, "--partitionable"),
        ("POST /network/partition", '{"groups":[1,2]}', 400, "array<array<integer>>"),
        ("POST /topics", "{", 400, "not JSON"),
        ("POST /topics", "[]", 400, "JSON object"),
        ("POST /topics", '{"partitions":true}', 400, "integer"),
        ("POST /topics", '{"replicas":0}', 400, "1 to 32767"),
        ("POST /topics", '{"name":"a b"}', 400, "a b"),
        ("POST /topics", [b'{"name":', b'"orders"}'], 409, "already exists"),
        ("POST /topics", [b" " * 40_000] * 50, 413, "65536"),
        ("POST /topics?name=a", '{"name":"b"}', 400, "twice"),
        ("GET /topics/orders/partitions/2?timeout_s=0", "", 404, "does not exist"),
        ("POST /wait-until-in-sync?timeout_s=NaN", "", 400, "0 to 3600"),
        ("POST /faults/fail", '{"api":"Produce"}', 400, "'error' is missing"),
        ("POST /faults/fail", '{"api":"Produse","error":7}', 400, "did you mean Produce"),
        ("POST /faults/disconnect?api=Produce&when=now", "", 400, '"before" or "after"'),
        ("GET /faults/0", "", 404, "no fault 0"),
        ("GET /users/alice", "", 400, "--security"),
    ],
)
def test_invalid_call_gets_a_status_and_an_explanation(call: Command, route: str, body: object, status: int, text: str) -> None:
    assert text in result_of(call.send(route, body), status)["error"]
    assert call.states() == ["running"]


def test_only_the_token_gives_access_and_only_on_loopback(call: Command) -> None:
    for header in ("", "Bearer", "Bearer é", f"Basic {call.line['token']}", f"Bearer {call.line['token'][:-1]}"):
        result_of(call.send("POST /nodes/1/kill", headers={"Authorization": header}), 401)
    assert call.states() == ["running"]
    assert call.line["control_url"].startswith("http://127.0.0.1:")
    assert call("GET /")["POST /network/cut"] == ["source", "target"]


def test_a_cluster_fails_over_and_grows(tmp_path: Path) -> None:
    with started(tmp_path, "--brokers=3", "--topic=orders", "--racks=a,b,c") as call:
        leader = call("GET /topics/orders/partitions/0")["leader"]
        call(f"POST /nodes/{leader}/kill")
        assert call("GET /topics/orders/partitions/0")["leader"] != leader
        assert call("GET /controller")["node_id"] != leader
        call(f"POST /nodes/{leader}/pause", 409)
        call("POST /reset")
        assert call.states() == ["running"] * 3
        # Add node 4, use it, and remove it.
        added = call("POST /nodes", rack="a")
        assert produce({"librdkafka_properties": {"bootstrap.servers": added["address"]}}) is None
        assert 4 in {request["node_id"] for request in call("GET /requests")["requests"]}
        call("DELETE /nodes/4")
        assert {request["client_id"] for request in call("GET /requests")["requests"]} == {"shop"}
        assert call("GET /nodes")["bootstrap_servers"] == call.line["bootstrap_servers"]
        # Node 1 can be removed only when another broker can take its replicas.
        assert "Add a broker" in call("DELETE /nodes/1", 409)["error"]
        call("POST /nodes", roles="broker,controller", rack="a")
        call("DELETE /nodes/1")
        assert sorted(call("GET /topics/orders/partitions/0")["replicas"]) == [2, 3, 5]
        call("POST /wait-until-in-sync")
        call("POST /nodes/2/kill")
        assert produce(call.line) is None


def test_two_brokers_explain_why_they_do_not_fail_over(tmp_path: Path) -> None:
    with started(tmp_path, "--brokers=2", "--topic=orders") as call:
        os.kill(call("GET /nodes")["nodes"][0]["pid"], signal.SIGTERM if WINDOWS else signal.SIGKILL)
        wait_until(lambda: call.states() == ["down", "running"], "node 1 has crashed")
        call("POST /nodes/1/pause", 409)
        assert "no majority of the controllers [1, 2]" in call("POST /wait-until-in-sync", 504, timeout_s=0)["error"]
        assert "use --brokers 3" in call.process.communicate(timeout=TIMEOUT_S)[1]


def test_modules_in_the_working_directory_are_not_imported(tmp_path: Path) -> None:
    (tmp_path / "queue.py").write_text("raise SystemExit('the module of the user was imported')")
    with started(tmp_path, cwd=tmp_path) as call:
        assert call.states() == ["running"]


@pytest.mark.soak
def test_lookups_avoid_a_paused_or_isolated_node_and_starts_do_not_block_each_other(tmp_path: Path) -> None:
    with started(tmp_path, "--brokers=3", "--topic=orders:3", "--partitionable") as call:
        for route in ("POST /nodes/1/pause", "POST /network/partition?groups=[[1],[2,3]]"):
            call(route)
            wait_until(lambda: call("GET /topics/orders/partitions/0")["isr"] == [2, 3], "node 1 leaves the ISR")
            assert call("GET /controller")["node_id"] != 1
            call("POST /topics", replicas=2)
            call("POST /nodes/1/fill-disk")
            call("POST /reset")
            assert call("GET /topics/orders/partitions/0")["isr"] == [1, 2, 3]
        coordinator = call("GET /transaction-coordinator?transactional_id=7")["node_id"]
        call(f"POST /nodes/{coordinator}/pause")
        assert call("GET /transaction-coordinator?transactional_id=7")["node_id"] in {1, 2, 3} - {coordinator}
        call("POST /nodes/1,2,3/kill")
        alone = call.send("POST /nodes/1/start")
        wait_until(lambda: call.states()[0] == "running", "node 1 waits for a quorum")
        call("POST /nodes/1/kill")
        result_of(alone, 409)
        for waiting in [call.send(f"POST /nodes/{node_id}/start") for node_id in (1, 1, 2, 3)]:
            result_of(waiting)
        assert produce(call.line) is None


@pytest.mark.parametrize("protocol", ["SASL_SSL", pytest.param("SSL", marks=pytest.mark.soak)])
def test_rights_are_changed_and_reset(tmp_path: Path, protocol: str) -> None:
    with started(tmp_path, "--security", protocol, "--topic=orders", "--user=shop=write topic orders", "--user=guest") as call:
        shop, guest, refused = call("GET /users/shop"), call("GET /users/guest"), KafkaError.TOPIC_AUTHORIZATION_FAILED
        assert "BEGIN CERTIFICATE" in Path(shop["ca_file"]).read_text()
        # With SCRAM the command formats the directory, and so reads the settings before the node does.
        status = 400 if protocol == "SASL_SSL" else 409
        assert "num.partitions=many" in call("POST /nodes", status, settings={"num.partitions": "many"})["error"]
        call("POST /users/shop/revoke")
        call("POST /users/guest/grant", rights="write topic orders")
        assert (produce(shop), produce(guest)) == (refused, None)
        call("POST /reset")
        assert (produce(shop), produce(guest)) == (None, refused)
        describe = [*COMMAND[:-1], "configs", "--describe", "--all", "--entity-type=brokers", "--entity-name=1"]
        describe += ["--bootstrap-server", call.line["bootstrap_servers"], "--command-config", call.line["properties_file"]]
        assert "sasl.scram.strict.enable=true" in subprocess.check_output(describe, text=True)


def test_oauth_token_is_provided_for_clients_that_cannot_create_one(tmp_path: Path) -> None:
    def with_token(client):
        settings = {name: value for name, value in client["librdkafka_properties"].items() if "oauthbearer" not in name}
        return {"librdkafka_properties": settings | {"oauth_cb": lambda _: (client["oauth_token"], time.time() + 3600)}}

    with started(tmp_path, "--security=SASL_PLAINTEXT", "--mechanism=OAUTHBEARER", "--topic=orders") as call:
        assert produce(with_token(call.line)) is None
        assert produce(with_token(call("GET /users/bob"))) == KafkaError.TOPIC_AUTHORIZATION_FAILED


@pytest.mark.parametrize(
    "end", ["closed", "SIGINT", "SIGKILL", *(pytest.param(name, marks=POSIX_SOAK) for name in ("SIGTERM", "SIGHUP"))]
)
def test_ending_the_command_cleans_up_despite_a_paused_node_and_a_waiting_call(tmp_path: Path, end: str) -> None:
    with started(tmp_path) as call:
        call("POST /nodes/1/pause")
        (node,) = call("GET /nodes")["nodes"]
        assert node["state"] == "paused" and is_running(node["pid"])
        assert WINDOWS or call.nodes() == [Path(f"/proc/{node['pid']}")]
        assert call.has_data()
        with closing(call.send("POST /wait-until-in-sync?timeout_s=3600")):
            if end == "closed":
                call.process.stdin.close()
            elif WINDOWS:
                call.process.kill() if end == "SIGKILL" else interrupt(call.process)
            else:
                os.killpg(call.process.pid, signal.Signals[end])
            assert call.process.wait(TIMEOUT_S) == (0 if end != "SIGKILL" else 1 if WINDOWS else -signal.SIGKILL)
            assert call.process.stdout.read() == ""
        assert end == "SIGKILL" or end in call.process.stderr.read()
        assert not is_running(node["pid"])


def test_signal_during_startup_leaves_no_process_or_file(tmp_path: Path) -> None:
    with started(tmp_path, "--brokers=3", "--ignore-stdin", stdin=subprocess.DEVNULL) as call:
        wait_until(lambda: any(tmp_path.glob("*/*/broker.log")) if WINDOWS else call.nodes(), "a node's process exists")
        processes = call.nodes()
    assert call.process.returncode == 0
    assert not any(process.exists() for process in processes + call.nodes())


def test_command_exits_when_its_standard_output_is_closed(tmp_path: Path) -> None:
    reading, writing = os.pipe()
    os.close(reading)
    with open(writing, "wb"), started(tmp_path, stdout=writing) as call:
        assert call.process.wait(TIMEOUT_S) == 1
        assert "standard output was closed" in call.process.stderr.read()


@pytest.mark.parametrize(
    ("option", "status", "texts"),
    [
        ("--setting=num.partition=2", 0, ["did you mean num.partitions", "--ignore-stdin"]),
        ("--setting=num.partitions=many", 1, ["num.partitions"]),
        ("--topic=orders:many", 1, ["NAME[:PARTITIONS"]),
        ("--user=shop", 1, ["need --security"]),
    ],
)
def test_command_with_empty_input_reports_whether_it_started(tmp_path: Path, option: str, status: int, texts: list[str]) -> None:
    with started(tmp_path, option, stdin=subprocess.DEVNULL) as call:
        output, errors = call.process.communicate(timeout=TIMEOUT_S)
    # Only a successful start prints the line of JSON.
    assert (call.process.returncode, len(output.splitlines())) == (status, 1 - status)
    assert all(errors.count(text) == 1 for text in texts), errors
    assert "Traceback" not in errors
