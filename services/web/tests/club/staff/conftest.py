"""Fixtures of the staff pages' tests: visitors, and a stub of the site's reading policy."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest
from board_web.base.site.current import current
from board_web.base.site.models import Site
from board_web.club.staff import health_parts
from board_web.club.staff.health_findings import Finding, State
from board_web.shared.clients import board
from page_visitor import Visitor, guest, join, pytest_generate_tests

__all__ = ["guest", "join", "pytest_generate_tests"]


@pytest.fixture(autouse=True)
def _forget_the_site() -> Iterator[None]:
    yield
    current.site = Site()


@pytest.fixture
def policy(monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    """Who reads the site, as the article service would store it."""
    stored = {"site": "everybody", "site_is_fixed": False}
    monkeypatch.setattr(board, "site_reading", stored.copy)
    monkeypatch.setattr(board, "site_reading_change", lambda user, audience: stored.update(site=audience))
    return stored


@pytest.fixture
def _parts_respond(monkeypatch: pytest.MonkeyPatch) -> None:
    """Leave out the overview's check of the other services, which test_system.py covers."""
    monkeypatch.setattr(health_parts, "parts", lambda seconds: Finding(State.WELL, ""))


@pytest.fixture
def staff(join: Callable[..., Visitor], policy: dict[str, Any], _parts_respond: None) -> Visitor:
    return join("olga", is_staff=True, language="en")
