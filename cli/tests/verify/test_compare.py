"""Tests of the comparisons of `board verify` against fake services: each planted difference is reported, and nothing else.

The command compares the services that own articles, likes and comments with the Kafka log, with the read models of
the services read-view and popular, and with the ledger. The ledger is the load generator's list of writes: an `Entry` is an
operation and an article id, and is `certain` if it was acknowledged.

`FakeBoard` starts consistent, with articles 1 to 3; article 3 has likes of users 7 and 8, and comment 90. `articles`, `likes` and
`comments` are the owning services' data. `views` and `view_lists` are read-view's, `source` says whether read-view answers from
its own "projection", and `decisions` are the staff's moderation actions.
"""

from collections.abc import Callable

import pytest
from board_cli.sample.ledger import Entry
from board_cli.terminal import Terminal
from board_cli.verify import Differences, OwnerData, compare_ledger, compare_popular, compare_views

from .fake_services import FakeBoard, article

LEDGER = [
    Entry("create", "1", version=1),
    Entry("like", "3", user_id="7"),
    Entry("like", "3", user_id="9"),
    Entry("unlike", "3", user_id="9"),
    Entry("comment", "3", comment_id="90"),
    Entry("comment", "3", comment_id="91"),
    Entry("uncomment", "3", comment_id="91"),
    Entry("create", "4", version=1),
    Entry("delete", "4"),
]


def differences_of(board: FakeBoard, ledger: list[Entry], change: Callable[[], object] = lambda: None) -> list[str]:
    """Run all three comparisons, and return the differences. `change` is applied after the event log is built."""
    log = board.log()
    change()
    found = Differences()
    with Terminal().progress() as progress:
        owners = OwnerData.read(board, log, ledger, progress)
        compare_ledger(board, ledger, owners, found, progress)
        compare_views(board, owners, log, found, progress)
        compare_popular(board, log, found)
    assert found.checks > 20
    return found.texts


def test_consistent_board_has_no_differences() -> None:
    assert differences_of(FakeBoard(), LEDGER) == []


def test_article_hidden_by_staff_is_not_a_difference() -> None:
    board = FakeBoard()

    def hide() -> None:
        board.hidden.add("1")
        board.view_lists["1"].remove("1")
        del board.views["1"]

    assert differences_of(board, [*LEDGER, Entry("create", "1", version=1)], hide) == []


@pytest.mark.parametrize(
    ("entry", "decision"),
    [
        (Entry("create", "5", version=1, writer_id="6"), ("delete", "article", "5")),
        (Entry("update", "5", version=2, writer_id="6"), ("remove_articles", "user", "6")),
        (Entry("comment", "3", comment_id="92", writer_id="6"), ("delete", "comment", "92")),
        (Entry("comment", "3", comment_id="92", writer_id="6"), ("remove_comments", "user", "6")),
        (Entry("like", "3", user_id="6"), ("remove_likes", "user", "6")),
    ],
)
def test_write_removed_by_staff_is_not_reported_as_lost(entry: Entry, decision: tuple[str, str, str]) -> None:
    board, (action, kind, subject_id) = FakeBoard(), decision
    board.decisions = [{"action": action, "kind": kind, "subject_id": "77"}]  # A decision about something else.
    assert len(differences_of(board, [entry])) == 1
    board.decisions.append({"action": action, "kind": kind, "subject_id": subject_id})
    assert differences_of(board, [entry]) == []


# Each case has a name, a change to one store only, and the expected message.
PLANTED: list[tuple[str, Callable[[FakeBoard], object], str]] = [
    ("like count", lambda b: b.views["3"].update(like_count=5), "read-view, article 3, like_count: expected 2, found 5"),
    ("comment count", lambda b: b.views["3"].update(comment_count=0), "read-view, article 3, comment_count: expected 1, found 0"),
    ("title", lambda b: b.views["2"].update(title="x"), "read-view, article 2, title: expected 'title 2', found 'x'"),
    ("text", lambda b: b.views["2"].update(content="x"), "read-view, article 2, content: expected 'text 2', found 'x'"),
    ("excerpt", lambda b: b.views["2"].update(excerpt="x"), "read-view, article 2, excerpt: expected 'text 2', found 'x'"),
    ("no excerpt", lambda b: b.views["2"].update(excerpt=""), "read-view, article 2, excerpt: expected 'text 2', found ''"),
    ("list of the origin", lambda b: setattr(b, "list_source", "origin"), "list of board 1, X-Source: expected 'projection'"),
    ("list too short", lambda b: b.view_lists["1"].pop(), "list of board 1, from place 3 on: expected ['1'], found []"),
    ("list too long", lambda b: b.view_lists["1"].append("1"), "list of board 1, from place 4 on: expected [], found ['1']"),
    ("old version", lambda b: b.views["2"].update(version=0), "read-view, article 2, version: expected 1, found 0"),
    (
        "fallback",
        lambda b: b.source.update({"1": "origin"}),
        "read-view, article 1, X-Source: expected 'projection', found 'origin'",
    ),
    ("missing view", lambda b: b.views.pop("1"), "read-view, article 1, X-Source: expected 'projection', found None"),
    ("list order", lambda b: b.view_lists.update({"1": ["2", "3", "1"]}), "read-view, list of board 1"),
    ("list gap", lambda b: b.view_lists.update({"1": ["3", "1"]}), "read-view, list of board 1"),
    ("left on a board", lambda b: b.view_lists.update({"2": ["1"]}), "list of board 2 by liked, total: expected 0, found 1"),
    ("pin lost", lambda b: b.articles["2"].update(pinned=True), "list of board 1 by active, pinned: expected ['2'], found []"),
    ("popular score", lambda b: b.popular[0].update(score=7), "expected [('3', 12)], found [('3', 7)]"),
    ("popular like count", lambda b: b.popular[0].update(like_count=77), "article 3, like_count: expected 2, found 77"),
    ("popular view count", lambda b: b.popular[0].update(view_count=4), "article 3, view_count: expected 5, found 4"),
    ("popular title", lambda b: b.popular[0].update(title="x"), "article 3, title: expected 'title 3', found 'x'"),
    ("popular extra", lambda b: b.popular.append({"article_id": "1", "score": 1}), "popular, list of"),
    ("period empty", lambda b: b.periods["7d"].clear(), "list of 7d: expected [('3', 12)], found []"),
    ("period viewers", lambda b: b.periods["7d"][0].update(viewer_count=5), "7d, article 3, viewer_count: expected 4"),
    ("period views", lambda b: b.periods["7d"][0].update(view_count=4), "7d, article 3, view_count: expected 5"),
    ("period count", lambda b: b.periods["30d"][0].update(comment_count=4), "30d, article 3, comment_count: expected 1"),
    ("popular empty", lambda b: b.popular.clear(), "expected [('3', 12)], found []"),
    ("lost article", lambda b: b.articles.pop("1"), "article 1 has at least version 1 in its owning service"),
    ("lost article, shown", lambda b: b.articles.pop("1"), "read-view shows article 1, which its owning service lacks"),
    ("lost like", lambda b: b.likes["3"].discard("7"), "article 3, like of user 7: expected True, found False"),
    ("late unlike", lambda b: b.likes["3"].add("9"), "article 3, like of user 9: expected False, found True"),
    ("lost comment", lambda b: b.comments.pop("90"), "article 3, comment 90: expected True, found False"),
    (
        "comment back",
        lambda b: b.comments.update({"91": {"article_id": "3"}}),
        "article 3, comment 91: expected False, found True",
    ),
    (
        "article back",
        lambda b: b.articles.update({"4": article("4")}),
        "article 4 was deleted, but its owning service still has it",
    ),
    ("event lost", lambda b: b.articles["2"].update(version=2), "log, article 2, version: expected 2, found 1"),
    ("like event lost", lambda b: b.likes.update({"2": {"7"}}), "log, article 2, like_count: expected 1, found 0"),
    (
        "comment event lost",
        lambda b: b.comments.update({"92": {"article_id": "1"}}),
        "log, article 1, comment_count: expected 1",
    ),
]


@pytest.mark.parametrize(("change", "expected"), [case[1:] for case in PLANTED], ids=[case[0] for case in PLANTED])
def test_planted_difference_is_reported(change: Callable[[FakeBoard], object], expected: str) -> None:
    board = FakeBoard()
    texts = differences_of(board, LEDGER, lambda: change(board))
    assert any(expected in text for text in texts), texts


def test_articles_are_requested_in_batches() -> None:
    board = FakeBoard()
    for number in map(str, range(4, 1001)):
        board.articles[number] = article(number)
        board.views[number] = {**article(number), "excerpt": f"text {number}", "like_count": 0, "comment_count": 0}
        board.source[number] = "projection"
        board.view_lists["1"].insert(0, number)
    board.views["500"]["title"] = "x"
    assert differences_of(board, []) == ["read-view, article 500, title: expected 'title 500', found 'x'"]
    assert board.requests < 60


def test_acknowledged_update_that_the_service_lacks_is_reported() -> None:
    texts = differences_of(FakeBoard(), [Entry("create", "1", version=1), Entry("update", "1", version=2)])
    assert texts == ["article 1 has at least version 2 in its owning service: expected True, found False"]


def test_write_without_a_response_may_have_either_outcome() -> None:
    doubtful = [
        Entry("like", "3", user_id="7"),
        Entry("unlike", "3", user_id="7", certain=False),
        Entry("like", "2", user_id="5", certain=False),
        Entry("comment", "3", comment_id="90"),
        Entry("uncomment", "3", comment_id="90", certain=False),
        Entry("update", "1", certain=False),
    ]
    assert differences_of(FakeBoard(), doubtful) == []
    board = FakeBoard()
    gone = [Entry("create", "5", version=1), Entry("like", "5", user_id="7"), Entry("delete", "5", certain=False)]
    assert differences_of(board, gone) == []


def test_like_stays_uncertain_after_an_earlier_write_without_a_response() -> None:
    """The earlier request may still be in flight, and arrive last."""
    entries = [Entry("unlike", "3", user_id="8", certain=False), Entry("unlike", "3", user_id="8")]
    assert differences_of(FakeBoard(), entries) == []


def test_a_deletion_that_only_emptied_its_article_is_no_difference() -> None:
    board = FakeBoard()
    board.articles["1"]["is_emptied"] = board.views["1"]["is_emptied"] = True
    assert "list of board 1, from place 3 on" in differences_of(board, [])[0]  # It has no comments, and is still listed.
    board.view_lists["1"].remove("1")
    assert differences_of(board, [Entry("delete", "1")]) == []
