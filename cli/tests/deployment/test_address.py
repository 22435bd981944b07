"""Tests of BOARD_PUBLIC_URL: it is validated before a start and stored, and later commands use the running board's value.

A board (an installation of the message board) is "public" if it has this URL, and "local" otherwise. `address.store` and `stored`
keep the URL in the data directory together with the base port, here 8000. A directory with both another path and another base
port counts as a copy. `service_env` is the environment of a service's processes.
"""

import os
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from board_cli.__main__ import main
from board_cli.deployment import address, state
from board_cli.deployment.containers import ComposeLayout
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.services import SERVICES

URL = "https://board.example.org"


def test_url_is_normalised_as_the_services_do_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(address.VARIABLE, " HTTPS://Board.Example.org:443/ ")
    assert address.public_url() == URL
    monkeypatch.setenv(address.VARIABLE, "")
    assert address.public_url() == ""


def test_invalid_url_is_rejected_before_anything_starts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv(address.VARIABLE, "https://example.org/board")
    assert main(["up", "--detach", "--data", str(tmp_path)]) == 1
    output = " ".join(capsys.readouterr().err.split())
    assert (
        "BOARD_PUBLIC_URL='https://example.org/board' is not allowed" in output and "without a path" in output and URL in output
    )
    assert list(tmp_path.iterdir()) == []


def test_stored_url_is_used_unless_the_variable_is_set(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(address.VARIABLE, raising=False)
    assert address.chosen(tmp_path, 8000) == ""
    address.store(tmp_path, 8000, URL)
    assert address.chosen(tmp_path, 8000) == address.chosen(tmp_path, 9000) == URL
    for given in ("https://other.example.org", ""):
        monkeypatch.setenv(address.VARIABLE, given)
        assert address.chosen(tmp_path, 8000) == given
    address.store(tmp_path, 8000, "")
    assert address.stored(tmp_path, 8000) == ""


def test_moved_board_keeps_its_url_but_a_copy_on_other_ports_does_not(tmp_path: Path) -> None:
    (tmp_path / "first").mkdir()
    address.store(tmp_path / "first", 8000, URL)
    moved = (tmp_path / "first").rename(tmp_path / "second")
    assert (address.stored(moved, 8000), address.stored(moved, 18000)) == (URL, "")


@pytest.mark.parametrize(
    ("port_base", "variable", "expects_warning"), [(8000, None, False), (8000, URL, False), (8000, "", True), (18000, None, True)]
)
def test_public_board_that_starts_as_a_local_one_prints_a_warning(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: Any, port_base: int, variable: str | None, expects_warning: bool
) -> None:
    monkeypatch.setattr("board_cli.commands.up.Supervisor.run", lambda self, on_ready: None)
    monkeypatch.delenv(address.VARIABLE, raising=False)
    if variable is not None:
        monkeypatch.setenv(address.VARIABLE, variable)
    (tmp_path / "first").mkdir()
    address.store(tmp_path / "first", 8000, URL)
    moved = (tmp_path / "first").rename(tmp_path / "second")
    assert main(["up", "--data", str(moved), "--port-base", str(port_base)]) == 0
    assert ("starts as a local one" in " ".join(capsys.readouterr().out.split())) == expects_warning


@pytest.mark.parametrize("damage", ["", "[]", "{}", "\0\0"])
def test_a_damaged_file_does_not_make_a_public_board_local(tmp_path: Path, damage: str) -> None:
    address.store(tmp_path, 8000, URL)
    (tmp_path / address.FILE).write_text(damage)
    with pytest.raises(CliError, match="set BOARD_PUBLIC_URL for this start"):
        address.stored(tmp_path, 8000)


def test_plain_http_gets_a_warning() -> None:
    assert "warning" in address.announcement("http://192.168.0.5")[-1]
    assert "warning" not in " ".join(address.announcement(URL))
    assert URL in address.announcement(URL)[0]


@pytest.mark.parametrize(("started_with", "in_the_shell"), [(URL, ""), (URL, "nonsense"), ("", URL)])
def test_commands_use_the_running_boards_url_and_not_the_shells(
    monkeypatch: pytest.MonkeyPatch, started_with: str, in_the_shell: str
) -> None:
    monkeypatch.setenv(address.VARIABLE, in_the_shell)
    monkeypatch.setattr(state, "running_state", lambda layout: state.State(os.getpid(), 8000, public_url=started_with))
    layout, _ = state.require_running(Path("/data"))
    assert {layout.service_env(service)[address.VARIABLE] for service in SERVICES.values()} == {started_with}


def test_the_console_of_a_public_board_is_open_only_on_request(monkeypatch: pytest.MonkeyPatch) -> None:
    """The console is the web page that shows the Kafka cluster. BOARD_CONSOLE says who may see it."""
    monkeypatch.delenv("BOARD_CONSOLE", raising=False)
    layout = Layout(Path("/data"), public_url=URL)
    assert "BOARD_CONSOLE" not in layout.service_env(SERVICES["web"])
    monkeypatch.setenv("BOARD_CONSOLE", "everybody")
    assert layout.service_env(SERVICES["web"])["BOARD_CONSOLE"] == "everybody"


@pytest.mark.parametrize(
    ("site", "expected"),
    [
        ({"url": URL, "is_public": True}, {address.VARIABLE: URL}),
        ({"url": "http://127.0.0.1:81", "is_public": False}, {address.VARIABLE: "", "BOARD_LOCAL_URL": "http://127.0.0.1:81"}),
        ({"code": "unavailable"}, {address.VARIABLE: "https://shell.example"}),
    ],
)
def test_commands_in_a_container_fetch_the_url_from_the_web_service(
    monkeypatch: pytest.MonkeyPatch, site: dict[str, Any], expected: dict[str, str]
) -> None:
    monkeypatch.setenv("WEB_URL", "http://web:8000")
    monkeypatch.setenv(address.VARIABLE, "https://shell.example")
    monkeypatch.setattr(address, "probe", lambda url, seconds: SimpleNamespace(json=lambda: site))
    assert expected.items() <= ComposeLayout(Path("/data")).service_env(SERVICES["web"]).items()
