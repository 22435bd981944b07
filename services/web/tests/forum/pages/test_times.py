"""Checks that times are unambiguous for readers in any time zone: each is shown as an age, or together with its zone.

`Visitor(language)` wraps Django's test client. /b/free lists posts, and /a/ID shows one. The site's time zone is Seoul's (KST,
UTC+9).
"""

import re
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from board_services import BoardServices
from django.utils import timezone
from page_visitor import Visitor

NOW = datetime(2026, 7, 10, 3, 0, tzinfo=UTC)


@pytest.mark.parametrize(
    ("language", "listed", "on_its_page"),
    [
        ("ko", ["방금 전", "59분 전", "23시간 전", "07.08"], "07.08 12:00 KST"),
        ("en", ["just now", "59m ago", "23h ago", "Jul 8"], "Jul 8, 12:00 KST"),
    ],
)
def test_post_time_is_shown_as_an_age_or_with_its_zone(
    database: Any, services: BoardServices, monkeypatch: pytest.MonkeyPatch, language: str, listed: list[str], on_its_page: str
) -> None:
    monkeypatch.setattr(timezone, "now", lambda: NOW)
    ages = timedelta(days=2), timedelta(hours=23), timedelta(minutes=59), timedelta(seconds=5)
    oldest, *_ = (services.article(at=NOW - age) for age in ages)
    reader = Visitor(language)
    assert re.findall('<time datetime="[^>]+>([^<]+)', reader.get("/b/free").html) == listed
    shown = re.findall('<time datetime="([^"]+)"[^>]*>([^<]+)', reader.get(f"/a/{oldest['id']}").html)
    assert shown[0] == ("2026-07-08T12:00:00+09:00", on_its_page)
