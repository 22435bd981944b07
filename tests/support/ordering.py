"""Changes of the order of tests that share a board, for `pytest_collection_modifyitems`."""

import pytest


def run_last(items: list[pytest.Item], *fixtures: str) -> None:
    """Move the tests that use the first fixture to the end, those of the second behind them, and so on. Their order is kept.

    A shared board then starts as late as it can. It runs until the session ends, and costs CPU even while it is idle.
    """

    def rank(item: pytest.Item) -> int:
        # A parameter can name a fixture, which is then requested while the test runs.
        parameters = item.callspec.params.values() if hasattr(item, "callspec") else ()
        used = {*getattr(item, "fixturenames", ()), *(value for value in parameters if isinstance(value, str))}
        return max((number for number, name in enumerate(fixtures, start=1) if name in used), default=0)

    items.sort(key=rank)


def run_last_in_file(items: list[pytest.Item], name: str) -> None:
    """Move this test behind the others of its file, also in a random order. It leaves their fixture unfit for them."""
    for item in [item for item in items if item.name == name]:
        last = max(index for index, other in enumerate(items) if other.path == item.path)
        items.insert(last, items.pop(items.index(item)))
