"""Fixtures of web's tests: fakes of the other services, a Valkey, collected static files, and a fast password hasher."""

import shutil
from collections.abc import Iterator
from queue import Queue
from typing import Any
from unittest.mock import Mock

import pytest
from board_services import BoardServices
from board_web.accounts.hashers import Argon2
from peers.valkey import ValkeyServer, valkey
from web_cache import web_cache

__all__ = ["web_cache"]

# Hashing is meant to be slow, and the tests log in often.
Argon2.time_cost, Argon2.memory_cost = 1, 8


@pytest.fixture(scope="session", autouse=True)
def _static_files() -> Iterator[None]:
    """Collect the static files, because templates refer to them by their hashes."""
    from django.conf import settings
    from django.core.management import call_command

    call_command("collectstatic", interactive=False, verbosity=0)
    yield
    shutil.rmtree(settings.STATIC_ROOT)


@pytest.fixture(autouse=True)
def _forget_the_sign_up_mode(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("board_web.accounts.admission._last_mode", "open")


@pytest.fixture(autouse=True)
def _forget_cached_names() -> None:
    """Tests reuse ids and names, and the process's cache of names outlives a test's database rows."""
    from board_web.accounts.selectors import forget_names

    forget_names()


@pytest.fixture(autouse=True)
def _forget_counts_of_new_comments() -> None:
    """Tests reuse the ids and the versions by which these are cached."""
    from board_web.forum.pages import new_comments

    new_comments._counts.clear()


@pytest.fixture(autouse=True)
def _send_no_views(monkeypatch: pytest.MonkeyPatch) -> None:
    """The process's thread for views would outlive the test, and log in later tests that it cannot reach Valkey.

    A test of counting creates its own `Readers`.
    """
    from board_web.forum.counting.reading import QUEUE_MAX, readers

    monkeypatch.setattr(readers, "_thread", Mock())
    monkeypatch.setattr(readers, "_queue", Queue(QUEUE_MAX))


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ValkeyServer]:
    """A real Valkey."""
    with valkey(tmp_path_factory.mktemp("valkey")) as found:
        yield found


@pytest.fixture
def services(settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[BoardServices]:
    """Yield the fake of the other services, with the list of boards already loaded."""
    from board_web.shared.clients import board

    found = BoardServices()
    for name, value in found.settings.items():
        setattr(settings, name, value)
        monkeypatch.setenv(name, value)
    monkeypatch.setattr(board, "boards", board.Boards())
    monkeypatch.setattr("board_web.shared.ui.context.boards", board.boards)
    board.boards.all()
    found.asked.clear()
    yield found
    found.stop()
