"""Helpers that move repetitive test parameters to the soak tier, so that only the first few run in the faster tiers."""

from collections.abc import Iterable
from typing import Any

import pytest


def soak_after(count: int, values: Iterable[object]) -> list[Any]:
    """Mark all parameters after the first `count` as `soak`. A tuple holds the values of several arguments."""
    rows = [value if isinstance(value, tuple) else (value,) for value in values]
    return [pytest.param(*row, marks=() if index < count else pytest.mark.soak) for index, row in enumerate(rows)]


# For a test with the fixture `database` whose subject does not depend on the kind of database.
either_database = pytest.mark.parametrize("database", soak_after(1, ["sqlite", "postgresql"]), indirect=True)
