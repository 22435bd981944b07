"""Tests of republishing accounts and view counts to Kafka. The article service's tests cover the shared mechanism.

Republishing writes the database's present state to the log again, so that the two agree after either has lost data. `stores` is
this service's database with a real broker. Its `send()` delivers the outbox's events, `fault()` names the mismatch that the
service detects ("" for none), `lacks()` lists why consumers could not rebuild from the log, and `events(run)` reads the events of
one republish, or all.
"""

import uuid

import pytest
from board_web.accounts import services, standing
from board_web.forum.counting import valkey, writing
from board_web.forum.counting.importing import views_import
from losable_stores import Stores, stores  # noqa: F401 - the fixture
from servicekit.envelope import Envelope
from servicekit.outbox.publishing import now

# ruff: noqa: F811 - the fixture
pytestmark = pytest.mark.full


def add_views(article_id: int, count: int) -> None:
    writing.write(valkey.Batch(uuid.uuid4(), {article_id: count}))


def summaries(events: list[Envelope]) -> set[tuple[object, ...]]:
    """Return the (type, id of the account or post, version, view count) of each event."""
    return {(event.type, int(event.subject), event.aggregateversion, event.data.get("view_count")) for event in events}


def test_accounts_and_views_outlast_a_restored_database_and_a_lost_log(stores: Stores) -> None:
    # Before the backup: one account, and post 7 with two imported totals (3, then 5) and one live view.
    kept_account = services.account_ensure(name="민지", is_staff=False)
    views_import([{"article_id": "7", "view_count": count, "counted_at": now()} for count in (3, 5)])
    add_views(7, 1)
    stores.send()
    backup = stores.copy_database()
    # These changes reach the log, but are lost from the database when the backup is restored.
    lost_account = services.account_ensure(name="lost", is_staff=False)
    standing.suspend(kept_account, by=None, reason="lost")
    add_views(7, 10)
    add_views(8, 2)
    stores.send()
    stores.restore_database(backup)
    assert stores.fault() == "older database"

    result = stores.republish()
    assert (result.deleted, stores.fault(), stores.lacks()) == (1, "", [])
    # The tuples are (type, id, version, view count). The present state is republished with a version above the log's last one,
    # so that consumers accept it: 3 for the account, and 5 for post 7, which has 5 imported views and 1 live one.
    # The backup has no views of post 8, so its count is set to 0.
    account_events = {("user.created", kept_account.id, 3, None), ("user.updated", kept_account.id, 3, None)}
    view_events = {("article.viewed", 7, 5, 6), ("article.viewed", 8, 2, 0)}
    # The lost account is deleted. It is not in the database, so a later republish omits that event.
    only_in_the_log = {("user.deleted", lost_account.id, 2, None)}
    assert summaries(stores.events(result)) == account_events | view_events | only_in_the_log

    # Now the log is lost, and is filled again from the database.
    stores.lose_log()
    assert stores.fault() == "lost log"
    stores.republish()
    new_log = stores.events()
    assert summaries(new_log) == account_events | view_events
