"""End-to-end test of the popular lists: their rule, their days, and the repair of the viewers that 1.4.0 lost.

The expected counts follow from the test's own actions. `verify` computes them once more, from the log.
"""

import json
import re
import sqlite3
import subprocess
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest
import requests
from board_cli.running.clients.groups import wait_for_groups
from board_cli.services import GROUPS
from event_histories import id_of
from redis import Redis
from running_board import EmbeddedBoard, embedded_board, given_board
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
    pytest.mark.timeout(900),
]
AUTHOR, MEMBERS, GUEST = 1, (11, 12, 13, 14, 15), None
RELOADS = 24  # Every ten minutes for four hours.
PASSWORD = "outbox before broker"
FIELDS = ("title", "score", "like_count", "comment_count", "viewer_count", "view_count")


def zone_with_hour(hour: int) -> str:
    """Return a time zone in which it is now this hour, so that a test has no midnight."""
    hours_west = (datetime.now(UTC).hour - hour + 12) % 24 - 12
    return f"Etc/GMT{hours_west:+}"


def ranking(board: EmbeddedBoard, period: str | None) -> list[tuple]:
    """Without a period, this is today's list."""
    return [tuple(item[field] for field in FIELDS) for item in board.made("popular", "GET", "popular", period=period)["items"]]


def view(board: EmbeddedBoard, article_id: str, reader: int | None, times: int = 1) -> None:
    """Open a post. Before each time, web forgets its recent readers, as if ten minutes had passed."""
    headers = {} if reader is GUEST else {"Authorization": f"Bearer {board.person(reader)[1]}"}
    with Redis(port=board.layout.port_numbers.valkey_port) as valkey:
        for _ in range(times):
            for key in valkey.keys("board_web:seen:*"):
                valkey.delete(key)
            assert board.ask("web", "POST", f"articles/{article_id}/views", headers=headers).ok
            wait_until(lambda: valkey.keys("board_web:seen:*"), "the view to be counted")


def like_and_answer(board: EmbeddedBoard, article_id: str, members: tuple[int, ...]) -> None:
    for member in members:
        board.like(article_id, member)
        board.made("comment", "POST", "comments", {"article_id": article_id, "content": "an answer"}, by=member)


def write_older_post(board: EmbeddedBoard) -> str:
    """Return the id of a post with 50 views by unknown people, as an earlier release has counted them."""
    article_id = board.post("older")["id"]
    record = {"article_id": article_id, "view_count": 50, "counted_at": datetime.now(UTC).isoformat()}
    command = board.command("manage", "web", "import_views")
    subprocess.run(command, input=json.dumps(record), text=True, env=board.environment, check=True, timeout=TIMEOUT_SECONDS)
    return article_id


def submit(board: EmbeddedBoard, name: str, path: str, form_path: str | None = None, **values: str) -> None:
    """Log in as this member, and send a form to `path`. It is on that page, or on the one at `form_path`."""
    with requests.Session() as browser:
        browser.trust_env = False
        for page, action in (("/login", "/login"), (form_path or path, path)):
            form = browser.get(board.urls["web"] + page, timeout=TIMEOUT_SECONDS).text
            token = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', form)[0]
            fields = {"csrfmiddlewaretoken": token, "name": name, "password": PASSWORD, **values}
            assert (
                browser.post(board.urls["web"] + action, fields, allow_redirects=False, timeout=TIMEOUT_SECONDS).status_code
                == 303
            )


def write_and_withdraw_two_posts(board: EmbeddedBoard) -> None:
    """Two posts lead the ranking. Then one author deletes their post on its page, and the other their account."""
    ids = {}
    for number, name in ((21, "deleting"), (22, "leaving")):
        account = board.ask("web", "POST", "accounts", {"name": name, "password": PASSWORD}).json()
        board.people[number] = account["id"], account["token"]
        ids[name] = board.post(name, by=number)["id"]
        like_and_answer(board, ids[name], MEMBERS)
    wait_until(lambda: [row[:2] for row in ranking(board, "7d")[:2]] == [("leaving", 25), ("deleting", 25)], "both to lead")
    submit(board, "deleting", f"/a/{ids['deleting']}/delete")
    submit(board, "leaving", "/settings/delete")


def test_all_lists_count_people_after_a_rebuild_a_purge_and_a_restore(tmp_path: Path) -> None:
    expected = [("liked", 20, 5, 0, 5, 5), ("older", 14, 2, 2, 4, 51), ("reloaded by a guest", 1, 0, 0, 1, RELOADS)]

    def check(board: EmbeddedBoard, when: str) -> None:
        assert wait_for_groups(board.bootstrap_servers, GROUPS, TIMEOUT_SECONDS) == []
        wait_until(
            lambda: all(ranking(board, period) == expected for period in (None, "24h", "7d", "30d")), f"the ranking {when}"
        )
        assert board.must("verify").endswith("no difference\n"), when

    with embedded_board(tmp_path / "first", brokers=1, environment={"BOARD_ZONE": zone_with_hour(12)}) as board:
        view(board, board.post("reloaded by its author")["id"], AUTHOR, RELOADS)
        view(board, board.post("reloaded by a guest")["id"], GUEST, RELOADS)
        liked, older = board.post("liked")["id"], write_older_post(board)
        for member in MEMBERS:
            board.like(liked, member)
            view(board, liked, member)
        like_and_answer(board, older, MEMBERS[:2])
        view(board, older, MEMBERS[2])  # A first viewer must not replace the estimate.
        write_and_withdraw_two_posts(board)
        check(board, "at first")
        today = board.made("popular", "GET", "popular")["date"]
        for path in ("/popular", f"/popular/{today}", "/popular.atom"):
            page = board.page(path)
            assert "reloaded by a guest" in page and "reloaded by its author" not in page, path
        home = board.made("web", "GET", "home")["popular"]
        assert [(item["title"], item["score"]) for item in home] == [row[:2] for row in expected]
        for command in (("manage", "popular", "rebuild"), ("purge",), ("manage", "popular", "rebuild")):
            board.must(*command)
            check(board, f"after {' '.join(command)}")
        board.must("backup", str(tmp_path / "backup.zip"))
    EmbeddedBoard(tmp_path / "restored").must("restore", str(tmp_path / "backup.zip"))
    with embedded_board(tmp_path / "restored", brokers=1) as restored:  # The backup has the site's time zone.
        check(restored, "after a restore")


def test_days_follow_the_zone_that_staff_choose(tmp_path: Path) -> None:
    """A post from six hours ago is today's where it is noon, and yesterday's where it is three in the morning."""
    with embedded_board(tmp_path, brokers=1) as board:
        written_at = datetime.now(UTC) - timedelta(hours=6)
        likes = [{"user_id": board.person(MEMBERS[0])[0], "created_at": written_at.isoformat()}]
        record = {"id": id_of(written_at), "board_id": "1", "title": "early", "content": "a text", "likes": likes}
        record |= {"writer_id": board.person(AUTHOR)[0], "created_at": written_at.isoformat()}
        command = board.command("manage", "article", "import_articles")
        subprocess.run(command, input=json.dumps(record), text=True, env=board.environment, check=True, timeout=TIMEOUT_SECONDS)
        wait_until(lambda: ranking(board, "24h"), "the post")
        assert board.ask("web", "POST", "accounts", {"name": "chair", "password": PASSWORD}).ok
        board.must("staff", "chair")

        for hour, is_of_today in ((12, True), (3, False)):
            zone = zone_with_hour(hour)
            submit(board, "chair", "/mod/site", form_path="/mod/settings", site_name="Hikers", zone=zone)
            today, day = (time.astimezone(ZoneInfo(zone)).date() for time in (datetime.now(UTC), written_at))
            for service in ("popular", "web"):
                found = board.made(service, "GET", "popular", headers={"Cache-Control": "no-cache"})
                assert (found["date"], len(found["items"]), found["may_be_stale"]) == (str(today), is_of_today, False)
            assert ("early" in board.page("/popular.atom")) == is_of_today
            assert "early" in board.page(f"/popular/{day}")
            assert board.must("verify").endswith("no difference\n")


def test_posts_that_lost_their_viewers_in_1_4_0_get_the_estimate_and_count_new_ones(tmp_path: Path) -> None:
    # Each post is read by two members, who both like it and comment. The number is the viewers that 1.4.0 has counted.
    counted = {"lost all": 0, "lost one": 1, "lost none": 2}
    with embedded_board(tmp_path, brokers=1) as board:
        ids = {title: board.post(title)["id"] for title in counted}
        for article_id in ids.values():
            board.like(article_id, AUTHOR)
            like_and_answer(board, article_id, (AUTHOR, *MEMBERS[:2]))
        board.down()
        board.must("manage", "web", "migrate", "counting", "0003")
        with closing(sqlite3.connect(board.layout.data / "web" / "db.sqlite3")) as database, database:
            for title, article_id in ids.items():
                sql = "INSERT INTO article_views (article_id, view_count, view_version, viewer_count) VALUES (?, 5, 1, ?)"
                database.execute(sql, (article_id, counted[title]))
                for member in (AUTHOR, *MEMBERS[:2]):
                    sql = (
                        "INSERT INTO visit (user_id, article_id, comment_count, until, noted_at) VALUES (?, ?, 0, '', datetime())"
                    )
                    database.execute(sql, (board.person(member)[0], article_id))
        board.up()
        wait_until(lambda: [row[4] for row in ranking(board, "24h")][:2] == [4, 4], "the estimates")
        view(board, ids["lost all"], MEMBERS[0])  # The estimate has this member already.
        for article_id in ids.values():
            view(board, article_id, MEMBERS[2])

        # The estimate is the two likers plus the two commenters, and one more member has read each post since.
        expected = [("lost one", 15, 2, 2, 5, 6), ("lost all", 15, 2, 2, 5, 7), ("lost none", 13, 2, 2, 3, 6)]
        wait_until(lambda: ranking(board, "24h") == expected, "the repaired counts")
        board.must("manage", "popular", "rebuild")
        assert ranking(board, "24h") == expected
        assert board.must("verify").endswith("no difference\n")
