"""Shared set-up of the broker's unit tests: the `--rewrite` option, a strict simulated disk, and a higher GC threshold.

Tests that use the fixture `each_form` run with the interpreted loop over records, and again with the compiled one.
"""

import gc
from collections.abc import Iterator
from types import ModuleType

import pytest
from tinykraft.log import record_scan, record_walk, validation, walk_loader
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


@pytest.fixture(scope="session")
def compiled_walk() -> ModuleType:
    """The compiled form of `record_walk`."""
    compiled = walk_loader.load_compiled()
    if compiled is None:
        pytest.skip("the record loop is not compiled: that needs a C compiler and Python's headers")
    return compiled


@pytest.fixture(scope="module", params=["interpreted", "compiled"])
def each_form(request: pytest.FixtureRequest) -> Iterator[ModuleType]:
    """Make the broker use one form of `record_walk`, and return that module."""
    form = request.getfixturevalue("compiled_walk") if request.param == "compiled" else record_walk
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(record_scan, "record_walk", form)
        patch.setattr(validation, "record_walk", form)
        yield form
