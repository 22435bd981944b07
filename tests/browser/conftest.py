"""Fixtures of the browser tests: a seeded board, and a factory for visitors who use it in Chromium."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any

import pytest
from browser.visitor import BrowserMissing, Visitor, open_chromium
from ordering import run_last
from playwright.sync_api import Browser
from running_board import EmbeddedBoard, embedded_board

NewVisitor = Callable[..., Visitor]


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    run_last(items, "board")


@pytest.fixture(scope="session")
def board(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EmbeddedBoard]:
    """Seeded, so that every page has something on it."""
    with embedded_board(tmp_path_factory.mktemp("board")) as board:
        board.must("seed")
        yield board


@pytest.fixture(scope="session")
def chromium() -> Iterator[Browser]:
    with ExitStack() as stack:
        try:
            yield stack.enter_context(open_chromium())
        except BrowserMissing as missing:
            pytest.skip(str(missing))


@pytest.fixture
def visitor(board: EmbeddedBoard, chromium: Browser) -> Iterator[NewVisitor]:
    """Return a factory for visitors. The test fails if one of their pages logs an error to the browser's console.

    With `script=False`, JavaScript is off.
    """
    with ExitStack() as stack:

        def make(**profile: Any) -> Visitor:
            return stack.enter_context(Visitor(chromium, board.urls["web"], **profile))

        yield make
