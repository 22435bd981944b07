"""Tests of the two modes of a board: "club", which hides Kafka, and "learner", which shows the console and lessons.

"Board" here means a whole installation of the site. BOARD_MODE (`settings.MODE`) fixes the mode; otherwise the mode stored in the
database applies, and "" means that none was chosen.

`services.boards`, like `board.boards`, are the sections of the forum. A site is public if it has BOARD_PUBLIC_URL. The first
migration of a new public site stores the mode "club".
"""

import os
import re
import sqlite3
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from board_services import BoardServices
from board_web.base.site import mode
from board_web.base.site.current import current
from board_web.base.site.models import Site
from board_web.shared.clients import board
from django.urls import URLResolver, get_resolver
from page_visitor import Visitor

Join = Callable[..., Visitor]
URL = "https://board.example.org"
# The same four words in English and in Korean.
TECHNICAL = re.compile("kafka|broker|partition|offset|카프카|브로커|파티션|오프셋", re.IGNORECASE)
UNCHECKED_PREFIXES = ("api/", "console", "learn", "v1/")  # The console, the lessons and the REST API may mention Kafka.


def migrate(directory: Path, *arguments: str, **variables: str) -> list[str]:
    """Run `manage.py migrate` with these environment variables. Return the stored modes, or [] after a partial migration."""
    path = directory / "web.sqlite3"
    env = os.environ | {"DATABASE_URL": f"sqlite:///{path}", "BOARD_CONSOLE": ""} | variables
    subprocess.run([sys.executable, Path(__file__).parents[3] / "manage.py", "migrate", "-v0", *arguments], env=env, check=True)
    if arguments:
        return []
    with closing(sqlite3.connect(path)) as database:
        return [stored_mode for (stored_mode,) in database.execute("SELECT mode FROM site")]


@pytest.mark.full
def test_a_new_public_board_becomes_a_club_and_stays_one(tmp_path: Path) -> None:
    assert migrate(tmp_path, BOARD_PUBLIC_URL=URL) == ["club"]
    assert migrate(tmp_path, BOARD_MODE="learner") == ["club"]


@pytest.mark.full
def test_a_board_that_was_there_before_gets_no_mode(tmp_path: Path) -> None:
    migrate(tmp_path, "accounts", "0008")  # A database of an earlier release.
    assert migrate(tmp_path, BOARD_PUBLIC_URL=URL) == []


@pytest.mark.full
def test_local_board_that_becomes_public_later_gets_no_mode(tmp_path: Path) -> None:
    assert migrate(tmp_path) == migrate(tmp_path, BOARD_PUBLIC_URL=URL) == []


@pytest.mark.parametrize(
    ("fixed_mode", "stored_mode", "expected"),
    [("", "", ""), ("", "club", "club"), ("learner", "club", "learner"), ("club", "", "club")],
)
def test_mode_variable_overrides_the_stored_mode(
    settings: Any, monkeypatch: pytest.MonkeyPatch, fixed_mode: str, stored_mode: str, expected: str
) -> None:
    settings.MODE = fixed_mode
    monkeypatch.setattr(current, "site", Site(mode=stored_mode))
    assert (mode.fixed_mode(), mode.current_mode()) == (fixed_mode, expected)


@pytest.mark.parametrize("is_for_staff", [False, True])
def test_public_learner_board_links_to_the_console_only_if_guests_may_open_it(
    guest: Visitor, settings: Any, is_for_staff: bool
) -> None:
    settings.MODE, settings.PUBLIC_URL, settings.PROXIES = "learner", URL, ["127.0.0.1"]
    # These two are the defaults of a public site. Learner mode opens the console to guests all the same.
    settings.CONSOLE_IS_PUBLIC = False
    settings.KAFKA_IS_FOR_STAFF = True
    # This one says that the operator has restricted the console to staff, which holds in learner mode too.
    settings.CONSOLE_IS_FOR_STAFF = is_for_staff
    page = guest.get("/learn")
    assert page.status == 200 and ('href="/console"' in page.html) != is_for_staff
    assert guest.get("/console/outbox").status == (302 if is_for_staff else 200)


def routes(patterns: list[Any], prefix: str = "") -> Iterator[str]:
    """Yield every route of the URL configuration, such as "a/<int:article_id>"."""
    for pattern in patterns:
        route = prefix + str(pattern.pattern)
        yield from routes(pattern.url_patterns, route) if isinstance(pattern, URLResolver) else [route]


@pytest.mark.full
@pytest.mark.parametrize("language", ["ko", "en"])
def test_no_page_of_a_club_mentions_kafka(join: Join, services: BoardServices, settings: Any, language: str) -> None:
    # BOARD_CONSOLE=everybody, which these tests have, changes nothing in a club.
    settings.MODE = "club"
    services.boards[:] = [board for board in services.boards if board["slug"] not in ("kafka", "django")]
    guest, member, staff = Visitor(language), join("mina", language=language), join("olga", is_staff=True, language=language)
    board.boards.reload()
    post = services.article(writer_id=member.id, title="산행", content="토요일")
    comment = services.comment(post["id"], writer_id=member.id, content="좋아요")
    values = {"article_id": post["id"], "comment_id": comment["id"], "slug": "free", "name": "mina", "day": "2026-12-24"}
    # Build one path for every route, with real ids in its placeholders.
    paths = ["/nowhere", "/search?q=hike"]
    for route in routes(get_resolver().url_patterns):
        if not route.startswith(UNCHECKED_PREFIXES):
            placeholders = values | {"subject_id": comment["id"] if "comment/" in route else post["id"]}
            # Replace each <converter:name> by the value for that name, or else by "1".
            paths.append(
                "/" + re.sub(r"<(?:\w+:)?(\w+)>", lambda match, placeholders=placeholders: placeholders.get(match[1], "1"), route)
            )

    # Open every path as each visitor, first while all is well, then with lagging consumers and services that are down.
    served_paths = set()
    for is_troubled in (False, True):
        if is_troubled:
            services.lag_ms, services.unsent, services.down = 60_000, 3, {"comment", "popular"}
            services.found["index"] = {"state": "behind", "percent": 100, "age_ms": 60_000}
        for visitor in (guest, member, staff):
            for path in paths:
                response = visitor.client.get(path)
                text = "" if response.streaming else response.content.decode(errors="replace")
                # The CSRF token is left out, because its random letters could spell one of the words.
                assert not TECHNICAL.findall(re.sub(r'value="\w{64}"', "", text)), path
                if response.status_code == 200:
                    served_paths.add(path)
    assert {"/", f"/a/{post['id']}", "/settings", "/mod/system", "/mod/boards"} <= served_paths
    assert [visitor.get("/console/outbox").status for visitor in (guest, member, staff)] == [404, 404, 200]
