"""Tests where `tinykraft start` gets its settings, what it prints, and how it reports a failed start.

`load_config(file, overrides)` merges the properties file (None for no file), the `KAFKA_*` variables and the `--override` values.
"""

import re
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest
import requests
from interrupting import OWN_CONSOLE, SIGNALS, interrupt
from tinykraft.cli.commands.node.start import _log_level, load_config, main
from tinykraft.config import ConfigError

from ....scraped_metrics import ScrapedMetrics


@pytest.fixture(autouse=True)
def no_variables(monkeypatch: pytest.MonkeyPatch) -> None:
    """Remove the broker's variables from the environment of the test run."""
    for name in ("KAFKA_NODE_ID", "KAFKA_LOG_DIRS", "CLUSTER_ID", "TINYKRAFT_METRICS"):
        monkeypatch.delenv(name, raising=False)


def test_overrides_win_over_variables_and_variables_over_the_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "server.properties"
    file.write_text(
        "node.id=3\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLLER\n"
        "listeners=PLAINTEXT://:0,CONTROLLER://:0\ncontroller.quorum.voters=3@localhost:9093\n"
        "log.retention.ms=1\nlog.segment.bytes=1048576\nnum.partitions=2\n"
    )
    monkeypatch.setenv("KAFKA_LOG_RETENTION_MS", "2")
    monkeypatch.setenv("KAFKA_NUM_PARTITIONS", "3")
    config = load_config(str(file), ["num.partitions=4"])
    assert config.node_id == 3
    assert (config.value("log.segment.bytes"), config.value("log.retention.ms"), config.value("num.partitions")) == (
        1048576,
        2,
        4,
    )


def test_kafkas_shipped_settings_apply_without_a_file() -> None:
    config = load_config(None, [])
    assert config.node_id == 1
    assert config.value("offsets.topic.replication.factor") == 1


def test_unreadable_file_raises_config_error(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=r"cannot read .*none: No such file"):
        load_config(str(tmp_path / "none"), [])
    (tmp_path / "binary").write_bytes(bytes(8) + b"\xff\xfe")
    with pytest.raises(ConfigError, match=r"cannot read .*binary"):
        load_config(str(tmp_path / "binary"), [])


@pytest.mark.parametrize("override", ["node.id=x", "authorizer.class=x", "nonsense"])
def test_invalid_settings_give_a_one_line_error(override: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--override", override]) == 1
    captured = capsys.readouterr()
    assert captured.out == ""
    assert captured.err.startswith("tinykraft start: ")
    assert override.partition("=")[0] in captured.err


def test_invalid_log_level_gives_a_one_line_error(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setenv("TINYKRAFT_LOG_LEVEL", "loud")
    assert main([]) == 1
    assert capsys.readouterr().err.startswith(
        "tinykraft start: TINYKRAFT_LOG_LEVEL=loud is not allowed: it must be one of DEBUG, "
    )


def test_log_level_variable_wins_over_its_alias(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("TINYKRAFT_LOG_LEVEL", raising=False)
    monkeypatch.setenv("BROKER_LOG_LEVEL", "trace")
    # An invalid value of the alias is ignored.
    assert _log_level() == "INFO"
    monkeypatch.setenv("BROKER_LOG_LEVEL", "warn")
    assert _log_level() == "WARNING"
    monkeypatch.setenv("TINYKRAFT_LOG_LEVEL", "debug")
    assert _log_level() == "DEBUG"


@pytest.mark.ci
def test_variables_of_other_programs_give_a_warning(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KAFKA_BOOTSTRAP_SERVERS", "kafka:9092")
    with subprocess.Popen(start_command(tmp_path, "127.0.0.1:0"), stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        assert process.stdout is not None
        assert process.stdout.readline().startswith(b"ready ")
        process.terminate()
        assert b"KAFKA_BOOTSTRAP_SERVERS is ignored" in process.communicate(timeout=60)[1]


@pytest.mark.ci
def test_port_in_use_is_reported_with_a_fix(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        done = subprocess.run(start_command(tmp_path, address), capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 1
    last = done.stderr.splitlines()[-1]
    reason = ".+" if sys.platform == "win32" else "Address already in use"  # Windows says it in the user's language.
    assert re.match(f"tinykraft start: cannot listen on {address}: {reason}; stop the process that uses it, or choose", last)
    assert "--override listeners=PLAINTEXT://127.0.0.1:18700,CONTROLLER://127.0.0.1:18701" in last
    assert "Traceback" not in done.stderr


@pytest.mark.ci
def test_settings_without_effect_give_a_warning(tmp_path: Path) -> None:
    command = [*start_command(tmp_path, "127.0.0.1:0"), "--override", "num.io.threads=16"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        assert process.stdout is not None
        assert process.stdout.readline().startswith(b"ready ")
        process.terminate()
        assert b"no effect: num.io.threads (one event loop does the work)" in process.communicate(timeout=60)[1]


@pytest.mark.ci
@pytest.mark.parametrize("number", SIGNALS)
def test_broker_prints_a_ready_line_and_stops_on_a_signal(tmp_path: Path, number: signal.Signals) -> None:
    command = start_command(tmp_path, "127.0.0.1:0")
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **OWN_CONSOLE) as process:
        assert process.stdout is not None
        ready = process.stdout.readline().decode().split()
        assert (ready[0], ready[2:4]) == ("ready", ["node", "1"])
        interrupt(process, number)
        assert process.communicate(timeout=60)[0] == b""
        assert process.returncode == 0


@pytest.mark.ci
def test_metrics_are_served_at_the_given_address(tmp_path: Path) -> None:
    command = [*start_command(tmp_path, "127.0.0.1:0"), "--metrics", "127.0.0.1:0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, **OWN_CONSOLE) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        url = next(line for line in process.stderr if "metrics are served at" in line).split()[-2]
        assert process.stdout.readline().startswith("ready ")
        with requests.Session() as session:
            session.trust_env = False
            response = session.get(url, timeout=60)
            assert session.get(url.removesuffix("metrics"), timeout=60).status_code == 404
        assert response.headers["Content-Type"] == "text/plain; version=0.0.4; charset=utf-8"
        assert ScrapedMetrics(response.text)["kafka_controller_kafkacontroller_activecontrollercount"] == 1
        interrupt(process)
        process.communicate(timeout=60)
        assert process.returncode == 0


@pytest.mark.parametrize("text", ["9404", "localhost", "localhost:70000", "http://localhost:9404", "::1:9404"])
def test_invalid_metrics_address_gives_a_one_line_error(
    text: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["--metrics", text]) == 1
    assert capsys.readouterr().err.startswith(f"tinykraft start: --metrics={text} is not allowed: it takes HOST:PORT")
    monkeypatch.setenv("TINYKRAFT_METRICS", text)
    assert main([]) == 1
    assert capsys.readouterr().err.startswith(f"tinykraft start: TINYKRAFT_METRICS={text} is not allowed")


@pytest.mark.ci
def test_failed_start_closes_the_metrics_listener(tmp_path: Path) -> None:
    # The broker refuses to start in a directory that holds somebody else's files.
    (tmp_path / "notes.txt").write_text("mine")
    command = [*start_command(tmp_path, "127.0.0.1:0"), "--override", f"log.dirs={tmp_path}", "--metrics", "127.0.0.1:0"]
    command[1:1] = ["-W", "error"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 1
    assert "holds notes.txt" in done.stderr.splitlines()[-1]
    assert "ResourceWarning" not in done.stderr


@pytest.mark.ci
@pytest.mark.skipif(sys.platform == "win32", reason="Windows has its own words for this error")
def test_metrics_address_in_use_is_reported(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        command = [*start_command(tmp_path, "127.0.0.1:0"), "--metrics", address]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 1
    assert done.stderr.splitlines()[-1] == (
        f"tinykraft start: cannot listen on {address}: Address already in use; "
        "metrics need another address (--metrics, TINYKRAFT_METRICS)"
    )


def start_command(directory: Path, address: str) -> list[str]:
    """Return the command that starts a broker on `address`, with its data under `directory`."""
    listeners = f"listeners=PLAINTEXT://{address},CONTROLLER://127.0.0.1:0"
    overrides = [listeners, f"advertised.listeners=PLAINTEXT://{address}", f"log.dirs={directory / 'data'}"]
    return [
        sys.executable,
        "-m",
        "tinykraft.cli.main",
        "start",
        *(part for override in overrides for part in ("--override", override)),
    ]


def test_empty_numeric_setting_uses_the_default() -> None:
    assert load_config(None, ["log.flush.interval.messages="]).value("log.flush.interval.messages") == 1


def test_bitnamis_cluster_id_applies_only_to_a_new_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    given = []  # The cluster id that each start passes on.
    monkeypatch.setattr("tinykraft.cli.commands.node.start.run", lambda config, cluster_id, *_, **__: given.append(cluster_id))
    monkeypatch.setenv("KAFKA_KRAFT_CLUSTER_ID", "new")
    for _ in range(2):
        assert main(["--override", f"log.dirs={tmp_path}"]) == 0
        (tmp_path / "meta.properties").touch()  # Now the directory counts as formatted.
    assert given == ["new", None]
