"""Marks that skip a test, with the reason, where an ordinary installation cannot have what it needs."""

from importlib.util import find_spec
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]

needs_lz4 = pytest.mark.skipif(find_spec("lz4") is None, reason="lz4 is missing; the full tier installs it up to Python 3.14")
needs_clone = pytest.mark.skipif(not (ROOT / ".git").exists(), reason="git: this checkout is not a clone")
