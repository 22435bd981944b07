"""Tests of the site's time zone: where it is chosen, what follows it, and how it relates to the variable BOARD_ZONE.

`staff` is a logged-in member of staff, and `guest` an anonymous `Visitor`. `current` caches the site's settings. Without a choice
the zone is Seoul's (KST, UTC+9).
"""

import re
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest
from board_rules import site_zone
from board_services import BoardServices
from board_web.accounts import resetting, set_up
from board_web.accounts.models import User
from board_web.base.site import first_start
from board_web.base.site.current import RETRY_SECONDS, current
from board_web.base.site.models import Site
from django.apps import apps
from django.test import Client
from django.utils import timezone
from page_visitor import PASSWORD, Visitor
from peers.valkey import ValkeyServer
from redis import Redis

NOW = datetime(2026, 7, 10, 3, 0, tzinfo=UTC)


@pytest.fixture(autouse=True)
def _restore_the_zone(settings: Any) -> None:
    settings.TIME_ZONE = "Asia/Seoul"  # The fixture undoes every later change too.


def test_cached_times_follow_a_change_of_the_zone(
    staff: Visitor, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(timezone, "now", lambda: NOW)
    post = services.article(at=NOW.replace(day=8))
    services.comment(post["id"], created_at="2026-07-08T03:00:00.000Z")

    def times() -> set[str]:
        html = staff.get("/b/free").html + staff.get(f"/a/{post['id']}").html
        return set(re.findall('<time datetime="([^"]+)', html))

    assert times() == {"2026-07-08T12:00:00+09:00"}
    assert staff.post("/mod/site", "/rules", site_name="Hikers", zone="America/Los_Angeles").status == 303
    assert times() == {"2026-07-07T20:00:00-07:00"}
    # In Los Angeles it is still the 9th.
    assert staff.get("/popular/2026-07-10").status == 404 and "/popular/2026-07-03" in staff.get("/popular/2026-07-09").html


@pytest.mark.ci
def test_the_zone_changes_only_by_a_valid_choice(staff: Visitor) -> None:
    assert staff.post("/mod/site", "/rules", zone="Asia/Calcutta").status == 303  # Chrome's name for Asia/Kolkata.
    assert staff.post("/mod/site", "/rules", zone="../../etc/passwd").status == 422
    assert staff.post("/mod/site", "/rules", content="Be kind").status == 303
    assert 'value="Asia/Calcutta" selected' in staff.get("/mod/settings").html
    (today,) = re.findall(r'href="(/popular/[\d-]+)"', staff.get("/popular").html)
    assert "A day begins at midnight in Asia/Calcutta." in staff.get(today).text


def test_a_zone_with_a_fixed_offset_keeps_its_name(staff: Visitor) -> None:
    current.change(zone="Etc/GMT+3")
    assert 'value="Etc/GMT+3" selected' in staff.get("/mod/settings").html
    assert Client().get("/v1/site").json()["time_zone"] == "Etc/GMT+3"


@pytest.mark.ci
def test_the_set_up_form_stores_the_zone(guest: Visitor) -> None:
    guest.get(str(set_up.new_link()))
    assert guest.post("/setup", name="olga", password=PASSWORD, zone="Europe/London").status == 303
    assert Site.objects.get().zone == timezone.get_current_timezone_name() == "Europe/London"


def test_the_zone_is_announced_after_a_choice_and_again_to_an_emptied_valkey(
    staff: Visitor, server: ValkeyServer, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("threading.Timer", timer := Mock())
    current.follow()  # Valkey is down.
    assert timer.call_args.args[0] == RETRY_SECONDS
    settings.VALKEY_URL = server.url
    current.change(zone="Europe/London")
    assert str(site_zone.Announced().read()) == "Europe/London"
    with Redis.from_url(server.url) as client:
        client.flushall()
    current.follow()
    assert str(site_zone.Announced().read()) == "Europe/London"


def test_the_variable_overrides_the_choice_and_is_stored(staff: Visitor, settings: Any) -> None:
    current.change(zone="Europe/London")
    settings.BOARD_ZONE, settings.ZONE_IS_FIXED = "Europe/Berlin", True
    first_start.store_zone()
    refused = "with BOARD_ZONE, so it cannot be changed here"
    assert refused in staff.get("/mod/settings").text and staff.post("/mod/site", zone="Asia/Tokyo").status == 303
    settings.BOARD_ZONE, settings.ZONE_IS_FIXED = "Asia/Seoul", False  # As after a restore without the variable.
    first_start.store_zone()
    assert current.load().zone == timezone.get_current_timezone_name() == "Europe/Berlin"


@pytest.mark.parametrize(
    ("stored", "used"), [("Europe/London", "Europe/London"), ("", "Asia/Seoul"), ("Mars/Gale", "Asia/Seoul")]
)
def test_every_thread_of_the_worker_has_the_zone(database: Any, monkeypatch: pytest.MonkeyPatch, stored: str, used: str) -> None:
    monkeypatch.setattr("board_web.base.site.current.threading", SimpleNamespace(Timer=lambda *_: SimpleNamespace(start=list)))
    Site.objects.update_or_create(defaults={"zone": stored})
    (factory,) = apps.get_app_config("site").worker_components
    assert factory() is None
    with ThreadPoolExecutor() as threads:
        assert str(threads.submit(timezone.localtime).result().tzinfo) == used


def test_a_change_of_the_zone_does_not_end_a_reset_link(database: Any) -> None:
    current.change(zone="Pacific/Pago_Pago")
    token = resetting.Tokens().make_token(User(id=1))
    current.change(zone="Pacific/Kiritimati")  # Its clocks are 25 hours ahead.
    assert resetting.Tokens().check_token(User(id=1), token)
