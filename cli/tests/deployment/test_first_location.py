"""Tests that a copy of a data directory that runs next to its original shares neither cookies nor a broker with it.

`first_location.note` records the path and the base port with which a directory was first used. The directory counts as a copy
only if both differ later. `Layout(directory, base port, external broker)` describes one installation, and `check_brokers` is a
startup check. Browsers do not separate cookies by port, so a copy adds a suffix to their names.
"""

import shutil
from pathlib import Path

import pytest
from board_cli.deployment import first_location
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.running.startup.preconditions import check_brokers
from board_cli.services import SERVICES

EXTERNAL = "kafka.example:9092"


@pytest.fixture
def original(tmp_path: Path) -> Path:
    (tmp_path / "data").mkdir()
    first_location.note(tmp_path / "data", 8000)
    return tmp_path / "data"


@pytest.fixture
def copy(original: Path) -> Path:
    made = shutil.copytree(original, original.with_name("copy"))
    first_location.note(made, 18000)
    return made


def test_only_a_copy_on_other_ports_has_other_cookies(original: Path, copy: Path) -> None:
    layouts = [Layout(data, port_base) for data in (original, copy) for port_base in (8000, 18000)]
    assert [layout.service_env(SERVICES["web"]).get("BOARD_COOKIE_SUFFIX") for layout in layouts] == [None, None, None, "18000"]


def test_a_copy_does_not_share_a_broker_with_its_original(original: Path, copy: Path) -> None:
    check_brokers(Layout(original, 18000, EXTERNAL))
    check_brokers(Layout(copy, 8000, EXTERNAL))
    check_brokers(Layout(copy, 18000))
    with pytest.raises(CliError, match=f"is a copy of {original}.*{EXTERNAL}.*remove {copy / first_location.FILE}"):
        check_brokers(Layout(copy, 18000, EXTERNAL))


@pytest.mark.parametrize("content", ["", "[]", "{}"])
def test_damaged_location_file_does_not_mark_a_copy(copy: Path, content: str) -> None:
    (copy / first_location.FILE).write_text(content)
    assert first_location.copied_from(copy, 18000) is None
