"""Checks that `./board verify` reports damage planted in Valkey, a database or the ledger. Each test undoes its damage.

`./board verify` also checks the ledger, a file of the writes that were acknowledged to `./board load`. The "origin" is the
service that owns the data. `follow` runs a service's manage.py command, and `noticed` returns the services that warn that their
database and the log disagree.
"""

import json
import re
import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

import pytest
from board_cli.running.clients.groups import wait_for_groups
from board_cli.sample.ledger import Entry, Ledger
from board_cli.services import GROUPS, SERVICES
from board_cli.upkeep.republishing import follow
from expected_outages import expect_lost_data, expect_repairs
from log_faults import noticed
from redis import Redis
from running_board import EmbeddedBoard, given_board
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's")


@pytest.fixture
def board(verified_board: EmbeddedBoard) -> EmbeddedBoard:
    return verified_board


@pytest.fixture
def valkey(board: EmbeddedBoard) -> Iterator["Redis"]:
    with Redis(host="127.0.0.1", port=board.layout.port_numbers.valkey_port, decode_responses=True) as client:
        yield client


def differences(board: EmbeddedBoard) -> str:
    """Run `verify`, which must fail, and return its output. No event is in flight, so a short timeout is enough."""
    done = board.run("verify", "--timeout", "4")
    assert done.returncode == 1, done.stdout + done.stderr
    assert "differs: " in done.stdout
    return done.stdout


def key_of(valkey: "Redis", article_id: str) -> str:
    """The key of an article's document in the live projection of read-view."""
    (key,) = valkey.scan_iter(f"read?view:*:document:article:{article_id}")
    return str(key)


def wait_until_projected(board: EmbeddedBoard, article_id: str, likes: int = 0) -> str:
    """Wait until the projection shows the article with this many likes and no consumer lags, and return the article's id."""

    def look() -> bool:
        answer = board.call("read-view", "GET", f"articles/{article_id}")
        return answer.ok and answer.headers["X-Source"] == "projection" and bool(answer.json()["like_count"] == likes)

    wait_until(look, f"article {article_id} in the projection")
    assert wait_for_groups(board.bootstrap_servers, GROUPS, TIMEOUT_SECONDS) == []
    return article_id


@contextmanager
def changed(valkey: "Redis", key: str, change: Any) -> Iterator[None]:
    """Change a key's value during the block, or delete the key if `change` returns None."""
    before = str(valkey.get(key))
    after = change(json.loads(before))
    if after is None:
        valkey.delete(key)
    else:
        valkey.set(key, json.dumps(after))
    try:
        yield
    finally:
        valkey.set(key, before)


@contextmanager
def without_most_popular(valkey: "Redis") -> Iterator[None]:
    """During the block, the top post is missing from the latest hour's sorted set of the popular service."""
    index = max(str(key) for key in valkey.scan_iter("popular:*:index:current:*T*") if valkey.zcard(key))
    (member, points) = valkey.zrevrange(index, 0, 0, withscores=True)[0]
    valkey.zrem(index, member)
    try:
        yield
    finally:
        valkey.zadd(index, {member: points})


@contextmanager
def promised_like(board: EmbeddedBoard, article_id: str, user_id: str) -> Iterator[None]:
    """During the block, the ledger claims that this like was acknowledged."""
    ledger = Ledger(board.layout.paths.ledger_directory / "99999999-planted.jsonl")
    ledger.add(Entry("create", article_id, version=1))
    ledger.add(Entry("like", article_id, user_id=user_id))
    ledger.close()
    try:
        yield
    finally:
        ledger.path.unlink()


@contextmanager
def changed_row(board: EmbeddedBoard, article_id: str, statement: str) -> Iterator[None]:
    """Change or delete one row of the article service's table during the block, without an event."""
    database = sqlite3.connect(board.layout.data / "article" / "db.sqlite3", timeout=20)
    try:
        row = database.execute("SELECT * FROM article WHERE id = ?", (article_id,)).fetchone()
        assert row is not None
        database.execute(f"{statement} WHERE id = ?", (article_id,))
        database.commit()
        try:
            yield
        finally:
            database.execute(f"INSERT OR REPLACE INTO article VALUES ({', '.join('?' * len(row))})", row)
            database.commit()
    finally:
        database.close()


def test_wrong_values_in_valkey_are_found(board: EmbeddedBoard, valkey: "Redis") -> None:
    """The fallback to the article service still shows the missing article, but `X-Source` reveals it."""
    expect_repairs()
    liked, missing = board.post()["id"], board.post()["id"]
    board.like(liked, 1)
    wait_until_projected(board, liked, likes=1)
    wait_until_projected(board, missing)

    def one_more(document: dict[str, Any]) -> dict[str, Any]:
        return {**document, "likes": {**document["likes"], "count": 2}}

    with (
        changed(valkey, key_of(valkey, liked), one_more),
        changed(valkey, key_of(valkey, missing), lambda document: None),
        without_most_popular(valkey),
    ):
        found = differences(board)
    assert f"read-view, article {liked}, like_count: expected 1, found 2" in found
    assert f"article {missing}, X-Source: expected 'projection'" in found
    assert "popular, list of " in found


def test_a_lost_like_a_lost_article_and_a_change_without_its_event_are_found(board: EmbeddedBoard) -> None:
    """The projection and the log agree with each other, not with the origin or the ledger."""
    expect_repairs()
    unliked, lost, edited = (wait_until_projected(board, board.post()["id"]) for _ in range(3))
    user_id, _ = board.person(77)
    with (
        promised_like(board, unliked, user_id),
        changed_row(board, lost, "DELETE FROM article"),
        changed_row(board, edited, "UPDATE article SET version = 2, title = 'silent'"),
    ):
        found = differences(board)
    assert f"article {unliked}, like of user {user_id}: expected True, found False" in found
    assert f"read-view shows article {lost}, which its owning service lacks" in found
    assert f"log, article {edited}, version: expected 2, found 1" in found
    assert f"read-view, article {edited}, title: expected 'silent'" in found


def test_corrupted_search_index_is_reported_and_repaired_by_a_rebuild(board: EmbeddedBoard) -> None:
    edited, missing, unfindable = (wait_until_projected(board, board.post()["id"]) for _ in range(3))
    service = SERVICES["search"]
    with closing(sqlite3.connect(board.layout.paths.database_file(service), timeout=30)) as database, database:
        database.execute("UPDATE live_entry SET content = 'older' WHERE article_id = ?", [edited])
        database.execute("UPDATE live_entry SET article_id = 77 WHERE article_id = ?", [missing])
        database.execute("INSERT INTO live_terms (live_terms) VALUES ('delete-all')")  # Empties the full-text index.
    found = differences(board)
    assert "differs: search, article 77: expected None, found Entry(" in found
    assert re.search(rf"search, article {missing}: expected Entry\(.*found None", found)
    assert re.search(rf"search, article {edited}: expected Entry\(.*found Entry", found)
    assert f"search, article {unfindable}, found by 'content': expected True, found False" in found
    follow(board.layout, service, ("rebuild", "--json"))


def test_database_restored_from_an_older_copy_is_reported_and_repaired(board: EmbeddedBoard) -> None:
    """The database is restored while the board runs, as PostgreSQL would allow. `./board republish` then corrects the log."""
    expect_lost_data()
    edited = wait_until_projected(board, board.post("before")["id"])
    path = board.layout.paths.database_file(SERVICES["article"])
    with closing(sqlite3.connect(path, timeout=30)) as database, closing(sqlite3.connect(":memory:")) as copy:
        database.backup(copy)
        board.made("article", "PATCH", f"articles/{edited}", {"title": "lost"})
        lost = board.post()["id"]
        wait_until(lambda: board.made("article", "GET", "outbox")["unsent"] == 0, "the events to be sent")
        copy.backup(database)
    board.made("article", "PATCH", f"articles/{edited}", {"title": "kept"})
    wait_until(lambda: noticed(board) == {"article"}, "the worker to notice it")
    status = board.run("status")
    assert status.returncode == 1
    assert re.search(r"article needs repair: the database is older than the log .* Run `\S*board republish --data", status.stdout)
    assert "corrected 1 rows, deleted 1" in board.must("republish")
    assert board.made("read-view", "GET", f"articles/{edited}")["title"] == "kept"
    assert board.call("read-view", "GET", f"articles/{lost}").status_code == 410
    wait_until(lambda: not noticed(board), "the warning to end")


def test_events_that_were_marked_as_sent_but_lost_are_reported_and_repaired(board: EmbeddedBoard) -> None:
    """This is what the upgrade notes advise. A trigger marks each new event as sent, so that it never reaches Kafka."""
    expect_repairs()
    edited, deleted = (wait_until_projected(board, board.post("before")["id"]) for _ in range(2))
    with closing(sqlite3.connect(board.layout.paths.database_file(SERVICES["article"]), timeout=30)) as database:
        mark_as_sent = "UPDATE outbox_event SET sent_at = created_at WHERE id = NEW.id"
        database.execute(f"CREATE TRIGGER lose AFTER INSERT ON outbox_event BEGIN {mark_as_sent}; END")
        try:
            created = board.post()["id"]
            board.made("article", "PATCH", f"articles/{edited}", {"title": "after"})
            board.made("article", "DELETE", f"articles/{deleted}")
        finally:
            database.execute("DROP TRIGGER lose")
    board.like(created, 1)  # A later event of the same key is stored.
    found = differences(board)
    assert all(article_id in found for article_id in (created, edited, deleted))
    board.must("republish")
    wait_until_projected(board, created, likes=1)
    assert board.made("read-view", "GET", f"articles/{edited}")["title"] == "after"
    assert board.call("read-view", "GET", f"articles/{deleted}").status_code == 410


def test_delayed_notifications_are_named_and_then_waited_for(board: EmbeddedBoard, valkey: "Redis") -> None:
    """A worker that has died while it lagged leaves this heartbeat. The service withholds its texts until that expires."""
    heartbeat = "behind dead-worker"
    valkey.zadd("notification:workers", {heartbeat: valkey.time()[0] + 3600})
    try:
        wait_until(lambda: board.made("notification", "GET", "notifications", by=1)["delayed"], "the delay")
        done = board.run("verify", "--timeout", "4")
    finally:
        valkey.zrem("notification:workers", heartbeat)
    assert (done.returncode, "differs: " in done.stdout) == (1, False), done.stdout
    assert "within 4 s: notification is delayed" in done.stderr
    assert board.must("verify").endswith("no difference\n")


def test_misdirected_notification_is_reported_and_repaired_by_a_rebuild(board: EmbeddedBoard) -> None:
    service = SERVICES["notification"]
    with closing(
        sqlite3.connect(board.layout.paths.database_file(service), timeout=TIMEOUT_SECONDS, isolation_level=None)
    ) as database:
        # Seeded notifications are old, so they are marked as seen.
        oldest = "SELECT id, recipient_id, actor_id FROM notification WHERE kind = 'comment' AND is_seen ORDER BY at"
        row_id, recipient_id, actor_id = database.execute(oldest).fetchone()
        database.execute("UPDATE notification SET recipient_id = actor_id WHERE id = ?", (row_id,))
        try:
            report = differences(board)
        finally:
            follow(board.layout, service, ("rebuild", "--json"))
    assert re.search(rf"user {recipient_id}, how many of comment \d+: expected 1, found 0", report), report
    assert f"notification {row_id} of user {actor_id}, is a comment for that user: expected True" in report
