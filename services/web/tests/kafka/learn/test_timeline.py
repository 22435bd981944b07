"""Tests of the layout of a drill's events as a table, with a column for each lane and a row for each moment."""

from typing import Any

from board_web.kafka.learn.templatetags.learn import breakable
from board_web.kafka.learn.timeline import Mark, Timeline, timelines


def event(seconds: float, lane: str, kind: str, label: str | None = None, **others: Any) -> dict[str, Any]:
    """Return an event as a report has it. A period's event without a label ends that period."""
    fields = {"seconds": seconds, "role": "broker", "lane": lane, "kind": kind} | others
    return fields if label is None else fields | {"label": {"ko": "", "en": label}}


def layout(*events: dict[str, Any]) -> list[Timeline]:
    return timelines([{"seconds": 0, "ko": "", "en": "", "events": events}], "en")


def test_period_continues_until_it_changes_and_a_fault_hides_the_role() -> None:
    (timeline,) = layout(
        *(event(0, "1", "leading", "leader"), event(0.01, "2", "working", "follower")),
        event(1, "1", "down", "killed"),
        event(1.5, "1", "offline", "offline"),  # It changes nothing that is visible, and so it gets no row.
        *(event(2, "1", "leading"), event(2, "1", "waiting", "behind"), event(2, "2", "leading", "leader")),
        *(event(9, "1", "down"), event(9, "1", "offline")),
    )
    cells = [[cell.period.label if cell.begins and cell.period else "|" for cell in row.cells.values()] for row in timeline.rows]
    assert cells == [["leader", "follower"], ["killed", "|"], ["killed, behind", "leader"], ["behind", "|"]]
    assert [(row.seconds, row.lasts) for row in timeline.rows] == [(0, None), (1, None), (2, 7), (9, None)]


def test_last_act_of_a_process_is_not_in_the_row_of_its_kill() -> None:
    (timeline,) = layout(event(1, "1", "write", "A"), event(1, "1", "down", "killed"))
    assert [row.cells["broker", "1"].period for row in timeline.rows] == [None, Mark("down", "killed")]


def test_acknowledgement_during_a_pause_is_not_in_the_row_that_ends_it() -> None:
    (timeline,) = layout(event(0, "1", "paused", "paused"), event(9, "2", "done", "9 s"), event(9, "1", "paused"))
    assert [row.cells["broker", "1"].period is not None for row in timeline.rows] == [True, True, False]


def test_counts_are_summed_in_their_row_and_zero_is_shown_only_in_a_long_one() -> None:
    counts = [event(seconds, "2", "read", "posts", count=count) for seconds, count in ((0, 2), (0.5, 3), (1, 0), (2, 0))]
    (timeline,) = layout(*(event(seconds, "1", "note", "now") for seconds in (0, 1, 2, 9)), *counts)
    marks = [row.cells["broker", "2"].marks for row in timeline.rows]
    assert marks == [[Mark("read", "posts", 5)], [], [Mark("read", "posts", 0)], []]


def test_each_caption_has_its_timeline_in_which_producers_come_first() -> None:
    first, second = layout(
        event(2, "1", "record", "stored"),
        event(1, "z", "write", "sent", role="producer"),
        event(3, "1", "note", "later", chart={"ko": "", "en": "second"}),
    )
    assert [name for _, name in first.lanes] == ["z", "1"] and [row.seconds for row in first.rows] == [1, 2]
    assert (first.caption, second.caption) == ("", "second")


def test_name_keeps_its_number_and_stays_text() -> None:
    assert breakable("<b>article-topic-0") == '&lt;b&gt;article-<span class="numbered">topic-0</span>'


def test_steps_without_known_events_have_no_timeline() -> None:
    assert timelines([{"seconds": 1.2, "ko": "", "en": ""}], "en") == []
    assert layout(event(0, "1", "of a later release", "x"), event(0, "1", "note", "x", role="of a later release")) == []
