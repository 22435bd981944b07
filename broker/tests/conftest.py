"""Shared set-up of the broker's unit tests: the `--rewrite` option, a strict simulated disk, and a higher GC threshold."""

import gc
from collections.abc import Iterator

import pytest
from tinykraft.storage.simulated import SimulatedStorage

# Simulated brokers create objects all the time. With the default of 700, collections take much of the run.
GARBAGE_THRESHOLD = 100_000


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--rewrite", action="store_true", help="write the expected traces of scenario files anew")


def pytest_collection_finish() -> None:
    gc.set_threshold(GARBAGE_THRESHOLD)


@pytest.fixture(autouse=True, scope="session")
def windows_rules() -> Iterator[None]:
    """Every simulated disk refuses to remove, rename or replace an open file."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(SimulatedStorage, "has_windows_rules", True)
        yield


@pytest.fixture
def rewrite(request: pytest.FixtureRequest) -> bool:
    """True if `--rewrite` was given, in which case scenario files are updated instead of compared."""
    return bool(request.config.getoption("--rewrite", default=False))
