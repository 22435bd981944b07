"""A fake clock for the tests of waits."""

from types import SimpleNamespace

import pytest
from board_cli import waiting


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """Replace the clock of `board_cli.waiting` by one that only `sleep` advances. The time is the sum of the returned pauses."""
    pauses: list[float] = []
    monkeypatch.setattr(waiting, "time", SimpleNamespace(monotonic=lambda: sum(pauses), sleep=pauses.append))
    return pauses
