"""Tests how the blocks that programs send to this service wait for the web service."""

import pytest
from django.core.management import call_command
from django.db.migrations.loader import MigrationLoader
from notification import block_changes, selectors
from notification.models import Block
from service_suite import client_of
from servicekit.rest import service_key

pytestmark = pytest.mark.usefixtures("database")
MEMBER = 1


def put(*user_ids: int, by_web: bool = False) -> int:
    headers = service_key.headers() if by_web else {}
    return client_of(MEMBER).put("/v1/blocks", {"user_ids": user_ids}, "application/json", headers=headers).status_code


def pending() -> list[tuple[int, bool]]:
    return [(change.blocked_id, change.is_blocked) for change in block_changes.next_batch()]


def test_a_programs_changes_outlast_webs_lists_until_they_are_acknowledged() -> None:
    put(2, by_web=True)
    assert pending() == []
    put(3)
    assert pending() == [(2, False), (3, True)]
    put(2, 4, by_web=True)
    assert selectors.blocked_by(MEMBER) == {3, 4}
    collected_ids = [change.id for change in block_changes.next_batch()]
    put(4)
    block_changes.acknowledge(collected_ids)
    assert pending() == [(3, False)]
    assert client_of(MEMBER).get("/v1/internal/blocks").status_code == 403


def test_pending_changes_are_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(block_changes, "PENDING_MAX", 2)
    assert [put(2), put(3), put(4)] == [204, 204, 503]
    assert selectors.blocked_by(MEMBER) == {3}


@pytest.mark.ci
def test_the_blocks_of_an_earlier_release_are_offered_to_web() -> None:
    (previous,) = MigrationLoader(None).get_migration("notification", "0006_block_changes").dependencies
    Block.objects.create(member_id=MEMBER, blocked_id=2)
    call_command("migrate", *previous, verbosity=0)
    call_command("migrate", "notification", verbosity=0)
    assert pending() == [(2, True)]
