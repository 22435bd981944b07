"""Tests of how the drills (experiments) about records choose their multiple-choice answer from the records they find.

Each test is named after its drill (one post, one comment, six posts, likes in turn, deleted post). `record(key, offset)` builds a
Kafka record, whose key is a post's id. `FakeDrill` touches no broker.
"""

import json
import os
import shutil
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest
from board_cli.drills import processes, records
from board_cli.errors import CliError

from .fakes import FakeDrill, record, snapshot


@pytest.mark.parametrize(
    ("called", "reads_database", "has_read_event", "answer"),
    [
        (True, False, True, records.CALLED),
        (False, True, True, records.READ_DATABASE),
        (False, False, True, records.READ_EVENT),
    ],
)
def test_one_post_answer_depends_on_how_the_consumer_learned_of_it(
    called: bool, reads_database: bool, has_read_event: bool, answer: int
) -> None:
    """The consumer, the service `popular`, was either called over HTTP, opened the article database, or read the event."""
    assert records.way_of_learning(called=called, reads_database=reads_database, has_read_event=has_read_event) == answer


def test_one_post_raises_if_the_consumer_never_learned_of_it() -> None:
    with pytest.raises(CliError, match="popular did not learn of the post within 20 s"):
        records.way_of_learning(called=False, reads_database=False, has_read_event=False)


@pytest.mark.skipif(not os.path.exists("/proc/self") and not shutil.which("lsof"), reason="needs /proc or lsof")
def test_has_open_detects_an_open_file_in_the_directory(tmp_path: Path) -> None:
    (tmp_path / "article").mkdir()
    with (tmp_path / "article" / "db.sqlite3").open("w"):
        assert processes.has_open(os.getpid(), tmp_path / "article")
    assert not processes.has_open(os.getpid(), tmp_path / "article")


@pytest.mark.parametrize(
    ("topics", "answer"),
    [
        ({"article-topic"}, records.ARTICLE_TOPIC_GROWS),
        ({"comment-topic"}, records.COMMENT_TOPIC_GROWS),
        ({"article-topic", "comment-topic"}, records.BOTH_GROW),
    ],
)
def test_one_comment_answer_depends_on_which_topics_grew(topics: set[str], answer: int) -> None:
    assert records.grown(topics) == answer


def test_a_comment_that_is_in_no_topic_is_an_error() -> None:
    with pytest.raises(CliError, match="look at the log of the comment worker"):
        records.grown(set())


@pytest.mark.parametrize(
    ("partitions", "answer"),
    [
        ({"a": (1,), "b": (1,)}, records.INTO_ONE),
        ({"a": (0, 1), "b": (0, 1)}, records.COPIED),
        ({"a": (0,), "b": (2,)}, records.SPREAD),
    ],
)
def test_six_posts_answer_depends_on_the_partitions_of_the_records(partitions: dict[str, tuple[int, ...]], answer: int) -> None:
    found = [record(key, partition=number) for key, several in partitions.items() for number in several]
    assert records.placement(partitions.keys(), found) == answer
    with pytest.raises(CliError, match="not all posts reached article-topic"):
        records.placement({*partitions, "missing"}, found)


WRITTEN = [("a", 1), ("b", 1), ("a", 2), ("b", 2)]  # Each like is a post and its new like count.


@pytest.mark.parametrize(
    ("read", "answer"),
    [
        (WRITTEN, records.ALL_IN_ORDER),
        ([("a", 1), ("a", 2), ("b", 1), ("b", 2)], records.IN_ORDER_PER_POST),
        ([("a", 1), ("a", 2), ("b", 2), ("b", 1)], records.NO_ORDER),
    ],
)
def test_likes_answer_depends_on_the_order_in_which_they_are_read(read: list[tuple[str, int]], answer: int) -> None:
    assert records.order_of(WRITTEN, read) == answer
    with pytest.raises(CliError, match="4 likes were written, and 3 read"):
        records.order_of(WRITTEN, read[1:])


def test_likes_in_turn_reports_the_written_and_the_read_order(monkeypatch: pytest.MonkeyPatch) -> None:
    """The users like two posts alternately, and the consumer reads the second post's partition first."""
    people = SimpleNamespace(ids="12345", post=None, board=SimpleNamespace(like=lambda *_, liked: None))
    found = [record(key, value=json.dumps({"data": {"like_count": count}}).encode()) for key in "yx" for count in range(1, 6)]
    drill = FakeDrill(snapshot(1))
    # A tail reads a topic's new records. In the facts below, post x is called A, and post y is B.
    tail = nullcontext(SimpleNamespace(of=lambda keys, count: found))
    for name, value in {"people": people, "tail": tail, "tail_from": tail}.items():
        monkeypatch.setattr(drill, name, lambda *_, value=value: value)
    monkeypatch.setattr(records, "_in_different_partitions", lambda tail, post: ("x", "y"))
    assert records.likes_in_turn(drill).facts == {
        "order_written": "A1 B1 A2 B2 A3 B3 A4 B4 A5 B5",
        "order": "B1 B2 B3 B4 B5 A1 A2 A3 A4 A5",
    }
    # Now the likes happen to be read in the order in which they were written.
    found.sort(key=lambda like: (like.value, like.key))
    by_chance = records.likes_in_turn(drill)
    assert (by_chance.answer, by_chance.holds) == (records.ALL_IN_ORDER, True)


CREATED, CHANGED, DELETED = (record("a", offset, value=value) for offset, value in ((5, b"new"), (6, b"other"), (7, b"gone")))


@pytest.mark.parametrize(
    ("now", "answer"),
    [
        ([CHANGED, DELETED], records.OFFSET_IS_FREE),
        ([record("a", 5, value=b"gone"), CHANGED], records.OFFSET_IS_FREE),
        ([CREATED, CHANGED, DELETED], records.RECORD_STAYS),
        ([record("a", 5, value=b"other"), record("a", 6, value=b"gone")], records.RECORDS_MOVE_UP),
    ],
)
def test_deleted_post_answer_depends_on_the_record_at_its_offset(now: list[records.Record], answer: int) -> None:
    """A post is created at offset 5, changed and deleted. `now` has the records that are in the log afterwards."""
    assert records.after_deletion(CREATED, CHANGED, now) == answer
