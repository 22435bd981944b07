"""Makes the `bench` package importable for its tests. Neither it nor the tools that it uses are installed."""

import sys
from pathlib import Path
from typing import Any

import pytest

ROOT = Path(__file__).parents[2]
sys.path += [str(ROOT), str(ROOT / "tools")]


@pytest.fixture
def real_manual(tmp_path: Path) -> Any:
    """Return a `Manual` with copies of the real pages."""
    from bench.report.document import Manual

    return Manual().copy(tmp_path)
