"""Tests of how `board verify` decides from the marks of republishes whether a partition contains the whole state.

A mark is a type, the service that wrote it, and a time. `run` gives the two marks around one complete republish.
"""

import pytest
from board_cli.verify.completeness import BEGAN, ENDED, INCOMPLETE, Completeness

ARTICLE, WEB = "board/article", "board/web"


def run(source: str, time: str, *between: tuple[str, str, str]) -> list[tuple[str, str, str]]:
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
        # The clock went back.
        (0, [(INCOMPLETE, WEB, "2"), *run(WEB, "1")], None),
        # Noticed before the republish, and written late.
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
