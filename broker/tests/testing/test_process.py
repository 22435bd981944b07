"""Tests `BrokerProcess`, which runs a broker for tests: restarts, a simulated full disk, and exiting with its parent process."""

import os
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from pathlib import Path

import pytest
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.testing import BrokerThread, Cluster, start
from tinykraft.testing.disk import BLOCK_BYTES
from tinykraft.testing.process import BrokerProcess, NotRunningError
from tinykraft.testing.topics import create_topic
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from tinykraft_wire.record.builder import build_batch

TIMEOUT_MS = 30_000
# Starts a broker, prints its process id and port, and has a forked child that lives on.
PARENT_PROGRAM = """
import os, signal, sys
from tinykraft.testing import BrokerProcess

broker = BrokerProcess(directory=sys.argv[1]).start()
child = os.fork()
if child:
    print(broker.pid, broker.port, child, flush=True)
signal.pause()
"""


def produce(broker: BrokerProcess, topic: str) -> tuple[int, int]:
    """Produce a record that needs a new disk block, and return its error code and offset."""
    with Connections(broker.bootstrap_servers, "tests") as connections:
        topic_id = connections.metadata([topic]).topics[0].topic_id
        data = PartitionProduceData(index=0, records=build_batch([(None, bytes(2 * BLOCK_BYTES))], 0))
        topic_data = TopicProduceData(name=topic, topic_id=topic_id, partition_data=[data])
        request = ProduceRequest(acks=-1, timeout_ms=TIMEOUT_MS, topic_data=[topic_data])
        (response,) = connections.any().ask(request, ProduceResponse).responses[0].partition_responses
    return response.error_code, response.base_offset


@pytest.mark.full
def test_restart_keeps_the_port_and_the_records() -> None:
    with BrokerProcess() as broker:
        topic, port = create_topic(broker.bootstrap_servers, "t", 1, {}), broker.port
        assert produce(broker, topic) == (ErrorCode.NONE, 0)
        broker.kill()
        assert not broker.running
        broker.start()
        assert broker.port == port
        assert produce(broker, topic) == (ErrorCode.NONE, 1)


@pytest.mark.ci
def test_full_disk_rejects_writes_until_it_is_freed() -> None:
    with BrokerProcess() as broker:
        topic = create_topic(broker.bootstrap_servers, "t", 1, {"retention_ms": 60_000})
        # From then on the partition has a log, whose writes can be refused.
        assert produce(broker, topic) == (ErrorCode.NONE, 0)
        broker.fill_disk()
        assert produce(broker, topic) == (ErrorCode.KAFKA_STORAGE_ERROR, -1)
        assert "No space left on device; writes are rejected" in broker.log_tail()
        broker.free_disk()
        assert produce(broker, topic) == (ErrorCode.NONE, 1)


@pytest.mark.ci
def test_paused_broker_answers_only_after_resume_and_then_stops_cleanly() -> None:
    with BrokerProcess() as broker, ThreadPoolExecutor() as pool:
        broker.pause()
        broker.pause()
        created = pool.submit(create_topic, broker.bootstrap_servers, "t", 1, {})
        assert not wait([created], 0.3).done
        broker.resume()
        assert created.result()
        broker.pause()
        broker.stop()
        assert "INFO stopping" in broker.log_tail()
    assert not broker.directory.exists()


@pytest.mark.ci
@pytest.mark.skipif(sys.platform == "win32", reason="it forks; test_command.py kills a broker's parent on Windows too")
def test_broker_exits_when_its_parent_is_killed(tmp_path: Path) -> None:
    with subprocess.Popen([sys.executable, "-c", PARENT_PROGRAM, str(tmp_path)], stdout=subprocess.PIPE, text=True) as starter:
        assert starter.stdout is not None
        broker, port, child = map(int, starter.stdout.readline().split())
        try:
            with socket.create_connection(("127.0.0.1", port), TIMEOUT_MS / 1000) as connection:
                starter.kill()
                # A surviving broker would make `recv` time out. A broker that exits closes or resets the connection.
                with suppress(ConnectionResetError):
                    assert connection.recv(1) == b""
        except TimeoutError:
            os.kill(broker, signal.SIGKILL)
            raise
        finally:
            os.kill(child, signal.SIGKILL)


@pytest.mark.parametrize(
    ("given", "passed_on"),
    [([], []), (["--override=a=b"], ["--override=a=b"]), ([__file__], [__file__]), (["faults", __file__], [__file__])],
)
def test_faults_directory_argument_is_optional(given, passed_on, monkeypatch, tmp_path) -> None:
    """`start` is the program that `BrokerProcess` runs, and `start.start` is the real `tinykraft start` that it wraps.

    Its arguments are the flag file of the full disk (`Switch`), the parent's pid, optionally a directory for injected faults, and
    then the broker's arguments. `__file__` stands for a properties file, which must not be mistaken for that directory.
    """
    monkeypatch.setattr(start, "Switch", lambda path: None)
    monkeypatch.setattr(start, "_end_with", lambda parent: None)
    monkeypatch.setattr(start.start, "main", lambda arguments, world: arguments)
    assert start.main([str(tmp_path / "switch"), "1", *given]) == passed_on


@pytest.mark.parametrize("kind", [BrokerThread, BrokerProcess, Cluster])
def test_a_misspelt_setting_gives_one_warning(kind: type, tmp_path: Path) -> None:
    with pytest.warns(UserWarning, match=r"did you mean num\.partitions") as shown:
        kind(overrides={"num.partition": "2"}, directory=tmp_path)
    assert len(shown) == 1


def test_pid_and_pause_raise_not_running_error_before_the_start(tmp_path: Path) -> None:
    broker = BrokerProcess(directory=tmp_path)
    with pytest.raises(NotRunningError):
        broker.pause()
    with pytest.raises(AssertionError, match="the broker is not running"):
        _ = broker.pid
