"""Tests how `tinykraft format` decides whether `controller.quorum.bootstrap.servers` names this node or another one.

A node that names only itself forms a quorum alone. If it names another host, `format` needs an option that says whether to start
or join a quorum. `-t` gives the cluster id, and `-c` the properties file.
"""

from pathlib import Path

import pytest
from tinykraft.cli.commands.node import bootstrap_server
from tinykraft.cli.commands.node.format import main as format_main

# The fake DNS: the addresses of each host name.
NAMES = {"mine": {"127.0.0.1"}, "other": {"127.0.0.2"}, "127.0.0.1": {"127.0.0.1"}, "127.0.0.2": {"127.0.0.2"}}


@pytest.fixture(autouse=True)
def network(monkeypatch: pytest.MonkeyPatch) -> None:
    """Simulate a machine whose only address is 127.0.0.1, with a fake resolver."""
    monkeypatch.setattr(bootstrap_server, "_resolve", lambda host: NAMES.get(host, set()))
    monkeypatch.setattr(bootstrap_server, "_is_local", lambda address: address == "127.0.0.1")


def properties(directory: Path, bound: str, server: str) -> str:
    """Write a properties file and return its path. The controller listens on the host `bound`; "" means all interfaces."""
    file = directory / "server.properties"
    file.write_text(
        "node.id=1\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLLER\n"
        f"listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{bound}:9093\nadvertised.listeners=PLAINTEXT://kafka:9092\n"
        f"controller.quorum.bootstrap.servers={server}:9093\nlog.dirs={directory.as_posix()}/data\n"
    )
    return str(file)


@pytest.mark.parametrize("bound", ["", "127.0.0.1"])
@pytest.mark.parametrize("server", ["localhost", "127.0.0.1", "mine", "kafka"])
def test_a_name_of_this_node_is_accepted(tmp_path: Path, bound: str, server: str) -> None:
    assert format_main(["-t", "c", "-c", properties(tmp_path, bound, server)]) == 0


@pytest.mark.parametrize("bound", ["", "127.0.0.1"])
@pytest.mark.parametrize("server", ["127.0.0.2", "other", "unknown"])
def test_another_host_is_a_quorum_to_join(tmp_path: Path, capsys: pytest.CaptureFixture[str], bound: str, server: str) -> None:
    arguments = ["-t", "c", "-c", properties(tmp_path, bound, server)]
    assert format_main(arguments) == 1
    assert "names another node: give one of --standalone" in capsys.readouterr().err
    assert not (tmp_path / "data").exists()
    assert format_main([*arguments, "--no-initial-controllers"]) == 0
