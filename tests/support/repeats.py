"""Parameters that repeat one check: the first of them run with their test, the others in a soak."""

from collections.abc import Iterable
from typing import Any

import pytest


def soak_after(count: int, values: Iterable[object]) -> list[Any]:
    """A tuple holds the values of several parameters."""
    rows = [value if isinstance(value, tuple) else (value,) for value in values]
    return [pytest.param(*row, marks=() if index < count else pytest.mark.soak) for index, row in enumerate(rows)]


# For a test with the fixture `database` whose subject does not depend on the kind of database.
either_database = pytest.mark.parametrize("database", soak_after(1, ["sqlite", "postgresql"]), indirect=True)
