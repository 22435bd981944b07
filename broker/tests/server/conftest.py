"""Provides the `node` fixture: a started broker without sockets (`world.Node`), new for each test."""

from collections.abc import Iterator

import pytest

from .world import Node, running


@pytest.fixture
def node() -> Iterator[Node]:
    """A started `Node` with the default settings."""
    with running() as started:
        yield started
