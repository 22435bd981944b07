"""Tests that `board verify` reads every article that the log, the lists or the load's ledger name, from fake services.

`OwnerData` is the data of the services that own the articles and comments. `FakeBoard` has articles 1 to 3 on message board 1,
and article 3 has two likes and a comment; its `log()` is the matching Kafka log. The ledger is the file in which the load
generator (`board load`) records its writes, so that `board verify` can check that none was lost.
"""

import pytest
from board_cli.running.clients.api import NoResponse
from board_cli.sample.ledger import Entry
from board_cli.terminal import Terminal
from board_cli.verify import LogView, OwnerData
from board_cli.verify.delays import Delayed

from .fake_services import FakeBoard, article


def test_articles_named_by_log_lists_or_ledger_are_all_read() -> None:
    board = FakeBoard()
    log = board.log()
    board.articles["6"] = article("6")  # its event is not there yet; the list names it
    with Terminal().progress() as progress:
        owners = OwnerData.read(board, log, [Entry("create", "5")], progress)
    assert owners.articles == {number: {**board.articles[number], "like_count": 2 * (number == "3")} for number in "1236"}
    assert owners.deleted == {"5"}  # The ledger names article 5, and the service does not have it.
    assert owners.boards == {"1": ["6", "3", "2", "1"], "2": []}
    assert owners.like_counts == {"1": 0, "2": 0, "3": 2, "6": 0}
    assert owners.comment_counts == {"1": 0, "2": 0, "3": 1, "6": 0}


def test_withheld_comment_count_is_a_delay_and_not_zero(monkeypatch: pytest.MonkeyPatch) -> None:
    board = FakeBoard()
    monkeypatch.setattr(board, "by_ids", lambda *arguments: [{"article_id": "3", "comment_count": 0, "withheld": True}])
    with Terminal().progress() as progress, pytest.raises(Delayed, match="withholds the count of article 3"):
        OwnerData.read(board, LogView(), [], progress)


def test_unreachable_service_raises_instead_of_looking_empty() -> None:
    board = FakeBoard()
    board.silent = True  # No request gets a response.
    with Terminal().progress() as progress, pytest.raises(NoResponse):
        OwnerData.read(board, LogView(), [Entry("create", "1")], progress)
