"""Without voters, `controller.quorum.bootstrap.servers` must name this node."""

from pathlib import Path

import pytest
from tinykraft.cli import bootstrap_server, start
from tinykraft.cli.format import main as format_main

NAMES = {"mine": {"127.0.0.1"}, "other": {"127.0.0.2"}, "127.0.0.1": {"127.0.0.1"}, "127.0.0.2": {"127.0.0.2"}}
REFUSAL = "is not an address of this node, and joining a dynamic quorum is not supported yet"


@pytest.fixture(autouse=True)
def network(monkeypatch: pytest.MonkeyPatch) -> None:
    """A machine whose only address is 127.0.0.1, with a resolver of its own."""
    monkeypatch.setattr(bootstrap_server, "_resolve", lambda host: NAMES.get(host, set()))
    monkeypatch.setattr(bootstrap_server, "_is_local", lambda address: address == "127.0.0.1")


def properties(directory: Path, bound: str, server: str) -> str:
    file = directory / "server.properties"
    file.write_text(
        "node.id=1\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLLER\n"
        f"listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{bound}:9093\nadvertised.listeners=PLAINTEXT://kafka:9092\n"
        f"controller.quorum.bootstrap.servers={server}:9093\nlog.dirs={directory / 'data'}\n"
    )
    return str(file)


@pytest.mark.parametrize("bound", ["", "127.0.0.1"])
@pytest.mark.parametrize("server", ["localhost", "127.0.0.1", "mine", "kafka"])
def test_a_name_of_this_node_is_accepted(tmp_path: Path, bound: str, server: str) -> None:
    assert format_main(["-t", "c", "-c", properties(tmp_path, bound, server)]) == 0


@pytest.mark.parametrize("bound", ["", "127.0.0.1"])
@pytest.mark.parametrize("server", ["127.0.0.2", "other", "unknown"])
def test_another_host_is_refused(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, bound: str, server: str
) -> None:
    monkeypatch.setattr(start, "run", lambda *arguments, **options: pytest.fail("the broker was started"))
    file = properties(tmp_path, bound, server)
    assert (format_main(["-t", "c", "-c", file]), start.main([file])) == (1, 1)
    assert capsys.readouterr().err.count(f"controller.quorum.bootstrap.servers={server}:9093 {REFUSAL}") == 2
    assert not (tmp_path / "data").exists()


def test_a_directory_that_has_run_alone_goes_on_with_a_warning(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    (tmp_path / "data").mkdir()
    (tmp_path / "data" / "origin.json").write_text("{}")
    bootstrap_server.check_bootstrap_server(start.load_config(properties(tmp_path, "", "other"), []))
    assert REFUSAL in caplog.text
