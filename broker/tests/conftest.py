"""Shared set-up of the broker's unit tests: the `--rewrite` option for scenario files, and a higher GC threshold."""

import gc

import pytest

# Simulated brokers create objects all the time. With the default of 700, collections take much of the run.
GARBAGE_THRESHOLD = 100_000


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--rewrite", action="store_true", help="write the expected traces of scenario files anew")


def pytest_collection_finish() -> None:
    gc.set_threshold(GARBAGE_THRESHOLD)


@pytest.fixture
def rewrite(request: pytest.FixtureRequest) -> bool:
    """True if `--rewrite` was given, in which case scenario files are updated instead of compared."""
    return bool(request.config.getoption("--rewrite", default=False))
