"""Tests the Django settings that all services share, and how they follow environment variables."""

import logging
import runpy
from typing import Any

import pytest
import servicekit.settings


def loaded() -> dict[str, Any]:
    """The names of a settings module that is loaded now."""
    return runpy.run_path(servicekit.settings.__file__)


def test_atomic_requests_and_debug_are_off_and_times_are_utc() -> None:
    from sample_service import settings

    assert not settings.DATABASES["default"].get("ATOMIC_REQUESTS")
    assert settings.DEBUG is False
    assert settings.USE_TZ is True
    assert settings.TIME_ZONE == "UTC"


def test_a_service_without_a_database_needs_no_address_of_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("DATABASE_URL", raising=False)
    assert loaded()["DATABASES"] == {}


def test_two_processes_without_a_secret_key_have_different_ones(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("DJANGO_SECRET_KEY", raising=False)
    assert len({loaded()["SECRET_KEY"] for _ in range(2)}) == 2


def test_hosts_are_separated_by_commas(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ALLOWED_HOSTS", "article, board.example")
    assert loaded()["ALLOWED_HOSTS"] == ["article", "board.example"]


def test_log_level_is_case_insensitive(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LOG_LEVEL", "debug")
    assert logging.getLevelName(loaded()["LOGGING"]["root"]["level"]) == logging.DEBUG


@pytest.mark.parametrize(("image", "wait_ms"), [("", 500), ("board/broker", 4000), ("apache/kafka:4.3.1", 500)])
def test_long_polls_are_the_default_only_with_our_brokers_under_compose(
    monkeypatch: pytest.MonkeyPatch, image: str, wait_ms: int
) -> None:
    monkeypatch.setenv("BOARD_COMPOSE_BROKER_IMAGE", image)
    assert loaded()["KAFKA_FETCH_WAIT_MS"] == wait_ms
