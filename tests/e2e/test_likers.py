"""read-view's copy of who likes a post, on a real board: after a like, the deletion of an account, a purge and a rebuild."""

from pathlib import Path

import pytest
from e2e.test_purge import PASSWORD, Member
from redis import Redis
from running_board import EmbeddedBoard, embedded_board, given_board
from waiting import wait_until

pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
    pytest.mark.timeout(600),
]
STAYING, LEAVING, UNDECIDED = 1, 2, 3


def likes(board: EmbeddedBoard, post_id: str, person: int) -> bool | None:
    return board.made("read-view", "GET", f"articles/{post_id}", by=person)["liked"]


def stored_likers(board: EmbeddedBoard) -> set[str]:
    with Redis(port=board.layout.port_numbers.valkey_port, decode_responses=True) as valkey:
        return {name for key in valkey.scan_iter("read_view:*:entries:*") for name in valkey.hkeys(key)} - {"state"}


def test_likers_are_read_at_once_erased_and_loaded_again(tmp_path: Path) -> None:
    with embedded_board(tmp_path, brokers=1) as board:
        leaving = Member(board, "leaving-member")
        account = board.ask("web", "POST", "tokens", {"name": "leaving-member", "password": PASSWORD}).json()
        board.people[LEAVING] = (account["id"], account["token"])
        staying_id, undecided_id = board.person(STAYING)[0], board.person(UNDECIDED)[0]
        kept, deleted = board.post(by=STAYING)["id"], board.post(by=STAYING)["id"]
        for post_id, person in ((kept, STAYING), (kept, LEAVING), (deleted, UNDECIDED)):
            board.like(post_id, person)
        wait_until(lambda: stored_likers(board) == {staying_id, account["id"], undecided_id}, "the likers")

        with board.stopped("article worker"):
            board.like(kept, UNDECIDED)
            assert likes(board, kept, UNDECIDED) is True
            board.like(kept, UNDECIDED, "DELETE")
            assert likes(board, kept, UNDECIDED) is False

        board.made("article", "DELETE", f"articles/{deleted}", by=STAYING)
        leaving.send("/settings/delete", password=PASSWORD)
        wait_until(lambda: stored_likers(board) == {staying_id}, "the erasure")

        board.must("purge")
        assert stored_likers(board) == {staying_id}
        board.must("manage", "read-view", "rebuild")
        assert stored_likers(board) == set(), "the republished events name no liker"
        wait_until(lambda: likes(board, kept, STAYING) and stored_likers(board) == {staying_id}, "the loaded likers")
        assert board.must("verify").endswith("no difference\n")
