"""Tests that only the web service sets blocks, and that the changes which earlier releases stored wait for it."""

from typing import Any

import pytest
from django.core.management import call_command
from django.db.migrations.loader import MigrationLoader
from notification import block_changes, selectors
from notification.models import Block, BlockChange
from service_suite import client_of

pytestmark = pytest.mark.usefixtures("database")
MEMBER = 1


def pending() -> list[tuple[int, bool]]:
    return [(change.blocked_id, change.is_blocked) for change in block_changes.next_batch()]


def test_a_programs_list_is_refused_with_the_right_address(board: Any) -> None:
    board.set_blocks(MEMBER, ["2"])
    response = client_of(MEMBER).put("/v1/blocks", {"user_ids": ["3"]}, "application/json")
    assert response.status_code == 403
    assert "PUT /v1/blocks to the board's address" in response.json()["title"]
    assert (selectors.blocked_by(MEMBER), pending()) == ({2}, [])


def test_stored_changes_outlast_webs_lists_until_they_are_acknowledged(board: Any) -> None:
    added = BlockChange.objects.create(member_id=MEMBER, blocked_id=3, is_blocked=True)
    BlockChange.objects.create(member_id=MEMBER, blocked_id=2, is_blocked=False)
    assert pending() == [(2, False), (3, True)]
    board.set_blocks(MEMBER, ["2", "4"])
    assert selectors.blocked_by(MEMBER) == {3, 4}
    block_changes.acknowledge([added.id])
    assert pending() == [(2, False)]
    board.set_blocks(MEMBER, ["2", "4"])
    assert selectors.blocked_by(MEMBER) == {4}
    assert client_of(MEMBER).get("/v1/internal/blocks").status_code == 403


@pytest.mark.full
def test_the_blocks_of_an_earlier_release_are_offered_to_web() -> None:
    (previous,) = MigrationLoader(None).get_migration("notification", "0006_block_changes").dependencies
    Block.objects.create(member_id=MEMBER, blocked_id=2)
    call_command("migrate", *previous, verbosity=0)
    call_command("migrate", "notification", verbosity=0)
    assert pending() == [(2, True)]
