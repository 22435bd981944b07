"""`/v1/home` passes on what read-view and popular say about their lag."""

from typing import Any

import pytest
from board_rules.reading import lag
from board_services import BoardServices
from django.test import Client

pytestmark = pytest.mark.usefixtures("database")


@pytest.mark.parametrize(("lag_ms", "seconds"), [(900, 0), (21_500, 21)])
def test_home_reports_the_lag_of_its_list(services: BoardServices, lag_ms: int, seconds: int) -> None:
    services.lag_ms = lag_ms
    home = Client().get("/v1/home").json()
    assert (home["behind_seconds"], home["may_be_stale"]) == (seconds, False)


def test_home_reports_the_events_that_a_stopped_relay_has_not_sent(services: BoardServices, monkeypatch) -> None:
    monkeypatch.setattr(lag, "is_relay_behind", lambda *arguments: True)
    assert Client().get("/v1/home").json()["behind_seconds"] == 0
    services.unsent = 1
    assert Client().get("/v1/home").json()["behind_seconds"] > 0
    monkeypatch.setattr(lag, "is_relay_behind", lambda *arguments: False)
    services.asked.clear()
    assert Client().get("/v1/home").json()["behind_seconds"] == 0
    assert "article" not in [service for service, *_ in services.asked]


@pytest.mark.parametrize("stale_service", ["read-view", "popular"])
def test_home_may_be_stale_if_one_of_its_lists_may(services: BoardServices, monkeypatch, stale_service: str) -> None:
    answer = services.answer

    def marked_answer(asked: Any) -> Any:
        return answer(asked) | {"may_be_stale": asked.service == stale_service}

    monkeypatch.setattr(services, "answer", marked_answer)
    assert Client().get("/v1/home").json()["may_be_stale"] is True
