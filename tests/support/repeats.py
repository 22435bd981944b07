"""Parameters that repeat one check: the first of them run with their test, the others in a soak."""

from collections.abc import Iterable
from typing import Any

import pytest


def soak_after(count: int, values: Iterable[object]) -> list[Any]:
    return [pytest.param(value, marks=() if index < count else pytest.mark.soak) for index, value in enumerate(values)]
