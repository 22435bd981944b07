"""Tests of how `board verify` decides from the marks of republishes whether a partition contains the whole state.

In a republish, a service (a source) writes its whole state to Kafka again, between the marker events BEGAN and ENDED. It writes
INCOMPLETE when it notices that the log has lost events. A partition that has such a mark, or whose first offset (`start`) is not
0, needs a later complete republish. `lack()` says what is missing, or is None.

Here a mark is (type, source, time), and the time also identifies the republish.
"""

import pytest
from board_cli.verify.completeness import BEGAN, ENDED, INCOMPLETE, Completeness

ARTICLE, WEB = "board/article", "board/web"  # The two sources of article-topic.


def run(source: str, time: str, *between: tuple[str, str, str]) -> list[tuple[str, str, str]]:
    """Return the two marks of one complete republish, with other marks between them."""
    return [(BEGAN, source, time), *between, (ENDED, source, time)]


@pytest.mark.parametrize(
    ("start", "marks", "lack"),
    [
        (0, [], None),
        (5, [], "begins at offset 5, without the state of board/article and board/web"),
        (5, [*run(ARTICLE, "1"), (BEGAN, WEB, "1")], "begins at offset 5, without the state of board/web"),
        (5, [*run(ARTICLE, "1"), (ENDED, WEB, "1")], "begins at offset 5, without the state of board/web"),
        (5, run(ARTICLE, "1", *run(WEB, "2")), None),
        (0, [(INCOMPLETE, WEB, "1"), *run(ARTICLE, "2")], "does not have the state of board/web: lost"),
        (0, run(WEB, "1", (INCOMPLETE, WEB, "2")), "does not have the state of board/web: lost"),
        # The republish follows the loss in the log, although its time is earlier because the clock went back.
        (0, [(INCOMPLETE, WEB, "2"), *run(WEB, "1")], None),
        # The loss was noticed before the republish began, and only its marks were written late.
        (0, [*run(WEB, "2", (INCOMPLETE, WEB, "1")), (INCOMPLETE, WEB, "1")], None),
    ],
)
def test_partition_is_complete_only_after_a_full_republish_by_each_source(
    start: int, marks: list[tuple[str, str, str]], lack: str | None
) -> None:
    partition = Completeness("article-topic", start)
    for mark_type, source, time in marks:
        partition.take({"type": mark_type, "source": source, "time": time, "data": {"run": time, "reason": "lost"}})
    assert partition.lack() == lack
