"""What the broker's unit tests share: the option that writes scenario files anew, and fewer garbage collections."""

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
    """Whether scenario files are to be written anew."""
    return bool(request.config.getoption("--rewrite", default=False))
