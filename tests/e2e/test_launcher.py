"""Compares the output of `./board groups` on a running board with that of Kafka's consumer-groups tool.

`GROUPS` are the services' consumer groups, and `ORIGINS` the services that publish posts and comments through an outbox.
"""

import pytest
from board_cli.running.clients.groups import wait_for_groups
from board_cli.services import GROUPS
from board_topics import READERS_OF_USERS
from peers.apache_kafka import tool
from peers.java import PeerMissing
from running_board import ORIGINS, EmbeddedBoard, given_board
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = [pytest.mark.ci, pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's")]


@pytest.fixture(scope="module")
def quiet_board(own_board: EmbeddedBoard) -> EmbeddedBoard:
    """Return a board with a few posts, all of whose events have been consumed."""
    for _ in range(5):
        own_board.comment(own_board.post()["id"])
    wait_until(lambda: not any(own_board.made(name, "GET", "outbox")["unsent"] for name in ORIGINS), "empty outboxes")
    assert wait_for_groups(own_board.bootstrap_servers, GROUPS, TIMEOUT_SECONDS) == []
    return own_board


def rows(table: str) -> set[tuple[str, ...]]:
    """Parse (group, topic, partition, committed, log end, lag) of the event consumers. Job queues change at any time."""
    lines = [line.split() for line in table.splitlines()]
    return {tuple(words[:6]) for words in lines if words and words[0] in GROUPS}


@pytest.mark.full
def test_kafkas_own_tool_shows_the_same_offsets(quiet_board: EmbeddedBoard) -> None:
    """`consumer-groups --describe --all-groups` of Apache Kafka beside `./board groups`."""
    try:
        done = tool("consumer-groups", "--bootstrap-server", quiet_board.bootstrap_servers, "--describe", "--all-groups")
    except PeerMissing as missing:
        pytest.skip(str(missing))
    assert done.returncode == 0, done.stderr
    kafkas, ours = rows(done.stdout), rows(quiet_board.must("groups"))
    assert ours == kafkas
    # Every group reads the article and comment topics, and some also the user topic. Each topic has three partitions.
    assert len(ours) == (2 * len(GROUPS) + len(READERS_OF_USERS & set(GROUPS))) * 3
