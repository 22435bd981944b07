"""Who may open the console (the pages that show the Kafka cluster), and who may start drills (failure experiments).

`access.readable` is the decorator that guards a console page.
"""

from typing import Any
from unittest.mock import Mock

import pytest
from board_web.kafka.console import access
from django.http import Http404
from django.test import RequestFactory


@pytest.fixture(autouse=True)
def public_console(settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the console public, with no proxy in front of it, and make every request a guest's."""
    settings.CONSOLE_IS_PUBLIC, settings.CONSOLE_IS_LOCAL, settings.KAFKA_IS_FOR_STAFF, settings.PROXIES = True, False, False, 0
    monkeypatch.setattr(access, "reader", Mock())
    monkeypatch.setattr(access, "user_of", lambda request: None)


def test_a_page_gets_the_arguments_of_its_route() -> None:
    request = RequestFactory().get("/")
    page = access.readable(lambda *arguments, **keywords: (arguments, keywords))
    assert page(request, "orders", partition=2) == ((request, "orders"), {"partition": 2})


def test_console_is_404_for_guests_when_it_is_restricted_to_staff(settings: Any) -> None:
    settings.KAFKA_IS_FOR_STAFF = True
    with pytest.raises(Http404):
        access.readable(Mock())(RequestFactory().get("/"))


def test_only_a_direct_request_from_this_machine_may_start_drills(settings: Any) -> None:
    def may_start(address: str = "127.0.0.1", **headers: str) -> bool:
        return access.may_start_drills(
            RequestFactory().get("/", REMOTE_ADDR=address, headers={"Host": "localhost:8000"} | headers)
        )

    settings.ALLOWED_HOSTS = ["*"]
    assert may_start()
    assert not may_start("192.0.2.1")
    assert not may_start(Host="board.example")
    for header in ("Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-IP"):
        assert not may_start(**{header: "x"})
    settings.PROXIES = 1
    assert not may_start()
