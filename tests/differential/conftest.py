"""Fixtures that start each kind of brokers once, when a test first asks for it."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import cache

import pytest
from differential.target import Target, running
from peers.fixtures import jars  # noqa: F401 - the fixture kafka_jars


def _started_on_demand(name: str) -> Iterator[Callable[[int], Target]]:
    with ExitStack() as stack:
        yield cache(lambda brokers: stack.enter_context(running(name, brokers)))


@pytest.fixture(scope="session")
def ours() -> Iterator[Callable[[int], Target]]:
    """A function from a number of brokers to that many of ours."""
    yield from _started_on_demand("ours")


@pytest.fixture(scope="session")
def apache_kafka(kafka_jars: str) -> Iterator[Callable[[int], Target]]:
    yield from _started_on_demand("kafka")
