"""Tests that an interrupted `board republish` leaves the marker file that `board status` reports.

A republish makes the services publish their whole state to Kafka again. `repair` is the function that does that work.
"""

from pathlib import Path

import pytest
from board_cli.__main__ import build_parser
from board_cli.commands import republish
from board_cli.deployment.layout import Layout


def test_marker_remains_until_a_republish_completes(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    def interrupted(*arguments: object, **options: object) -> None:
        raise KeyboardInterrupt

    layout, arguments = Layout(tmp_path), build_parser().parse_args(["republish", f"--data={tmp_path}"])
    monkeypatch.setattr(republish, "require_running", lambda data: (layout, None))
    monkeypatch.setattr(republish, "repair", interrupted)
    with pytest.raises(KeyboardInterrupt):
        republish.run(arguments)
    assert layout.paths.unfinished_republish_marker.exists()
    monkeypatch.setattr(republish, "repair", lambda *arguments, **options: None)
    assert republish.run(arguments) == 0
    assert not layout.paths.unfinished_republish_marker.exists()
