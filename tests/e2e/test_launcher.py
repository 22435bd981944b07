"""What the launcher's commands say of a board that runs, on our broker."""

import pytest
from board_cli.clients.groups import wait_for_groups
from board_cli.services import GROUPS
from board_topics import READERS_OF_USERS
from peers.apache_kafka import tool
from peers.java import PeerMissing
from running_board import ORIGINS, EmbeddedBoard, given_board
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's")


@pytest.fixture(scope="module")
def quiet_board(own_board: EmbeddedBoard) -> EmbeddedBoard:
    """With a few posts, all of them taken."""
    for _ in range(5):
        own_board.comment(own_board.post()["id"])
    wait_until(lambda: not any(own_board.made(name, "GET", "outbox")["unsent"] for name in ORIGINS), "empty outboxes")
    assert wait_for_groups(own_board.bootstrap_servers, GROUPS, TIMEOUT_SECONDS) == []
    return own_board


def rows(table: str) -> set[tuple[str, ...]]:
    """Group, topic, partition, committed, log end, lag; of the services that read events, since jobs come when they like."""
    lines = [line.split() for line in table.splitlines()]
    return {tuple(words[:6]) for words in lines if words and words[0] in GROUPS}


def test_kafkas_own_tool_shows_the_same_offsets(quiet_board: EmbeddedBoard) -> None:
    """`consumer-groups --describe --all-groups` of Apache Kafka beside `./board groups`."""
    try:
        done = tool("consumer-groups", "--bootstrap-server", quiet_board.bootstrap_servers, "--describe", "--all-groups")
    except PeerMissing as missing:
        pytest.skip(str(missing))
    assert done.returncode == 0, done.stderr
    theirs, ours = rows(done.stdout), rows(quiet_board.must("groups"))
    assert ours == theirs
    assert len(ours) == (2 * len(GROUPS) + len(READERS_OF_USERS & set(GROUPS))) * 3
