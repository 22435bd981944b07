"""Tests of the purge's schedule on a fake clock: when it is due after restarts and failures, and what `status` prints.

`Record` stores the purge's schedule (`store_schedule(interval)`, at each start of the message board) and the latest outcome (a
`History`, where `erased_until` is the time of the last success). `finding()` returns the status line and whether it is a fault.
"""

import time
from pathlib import Path

import pytest
from board_cli.deployment import lock
from board_cli.deployment.layout import Layout
from board_cli.deployment.purge_record import History, Record, interval_seconds
from board_cli.drills import drill_lock
from board_cli.errors import CliError

HOUR, DAY = 3600, 24 * 3600


class Clock:
    def __init__(self) -> None:
        self.now = 1_800_000_000.0


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    found = Clock()
    monkeypatch.setattr(time, "time", lambda: found.now)
    return found


@pytest.fixture
def record(tmp_path: Path, clock: Clock) -> Record:
    found = Record(tmp_path)
    found.store_schedule(DAY)
    return found


def test_first_purge_is_due_after_a_day_despite_restarts(record: Record, clock: Clock) -> None:
    first = clock.now
    for _ in range(23):
        clock.now += HOUR
        record.store_schedule(DAY)
        assert not record.is_due()
    assert record.due_at() == first + DAY
    assert record.finding()[0].startswith("purge: none yet; the next is due at ")
    clock.now += HOUR
    assert record.is_due() and not record.finding()[1]


def test_after_long_downtime_the_purge_is_due_in_a_minute_and_overdue_an_hour_later(record: Record, clock: Clock) -> None:
    record.store_history(History(erased_until=clock.now))
    clock.now += 30 * DAY
    record.store_schedule(DAY)
    assert (record.due_at(), record.finding()[1]) == (clock.now + 60, False)
    clock.now += HOUR + 61
    text, is_fault = record.finding()
    assert is_fault and text.startswith("purge: overdue since ")


@pytest.mark.parametrize(("failures", "pause"), [(1, 600), (3, 2400), (500, 6 * HOUR)])
def test_failed_purge_is_a_fault_and_is_retried_with_backoff(record: Record, clock: Clock, failures: int, pause: int) -> None:
    record.store_history(History(tried_at=clock.now, failures=failures, problem="broker 2 is down"))
    text, is_fault = record.finding()
    assert is_fault and ": broker 2 is down; the job tries again at " in text
    assert record.due_at() == clock.now + pause


def test_attempt_counts_as_failed_until_it_succeeds(record: Record, clock: Clock) -> None:
    record.begin_attempt()
    record.begin_erasing()
    assert record.history() == History(is_needed=True, tried_at=clock.now, failures=1, problem="it was interrupted")
    clock.now += HOUR
    record.fail("broker 2 is down")
    assert record.due_at() == clock.now + 600
    record.begin_attempt()
    assert record.history() == History(is_needed=True, tried_at=clock.now, failures=2, problem="broker 2 is down")
    clock.now += HOUR
    record.succeed(has_left_some=False)
    assert record.history() == History(erased_until=clock.now - HOUR)


def test_running_purge_blocks_other_purges_and_drills(record: Record, clock: Clock, tmp_path: Path) -> None:
    clock.now += 2 * DAY
    record.store_history(History(tried_at=clock.now - HOUR, failures=1))
    held = lock.take(record.lock_file)
    assert not record.is_due()
    assert record.finding()[0].startswith("purge: running since ")
    with pytest.raises(CliError, match="a purge is running"):
        drill_lock.take(Layout(tmp_path), "leader-dies")
    held.release()
    assert record.is_due()


def test_last_purge_in_the_future_does_not_postpone_the_next(record: Record, clock: Clock) -> None:
    record.store_history(History(erased_until=clock.now + 365 * DAY))
    assert record.due_at() == clock.now + 60


def test_last_start_in_the_future_does_not_postpone_the_purge(record: Record, clock: Clock) -> None:
    clock.now -= 5 * DAY
    assert record.is_due() and not record.finding()[1]


def test_purge_with_interval_zero_is_never_due(record: Record, clock: Clock) -> None:
    record.store_schedule(0)
    clock.now += 100 * DAY
    assert not record.is_due()
    assert record.finding() == ("purge: none yet; the job is off (BOARD_PURGE_SECONDS=0)", False)


@pytest.mark.parametrize("text", ["", "[1]", '{"other": 1}'])
def test_damaged_history_reads_as_the_defaults(record: Record, text: str) -> None:
    (record.directory / "history.json").write_text(text)
    assert record.history() == History()


@pytest.mark.parametrize(
    ("value", "seconds"), [("", DAY), (" 3600 ", HOUR), ("0", 0), ("-1", None), ("1d", None), ("9" * 9, None)]
)
def test_interval_must_be_a_whole_number_of_seconds(monkeypatch: pytest.MonkeyPatch, value: str, seconds: int | None) -> None:
    monkeypatch.setenv("BOARD_PURGE_SECONDS", value)
    if seconds is None:
        with pytest.raises(CliError, match=f"BOARD_PURGE_SECONDS='{value}' is not allowed: a whole number of seconds"):
            interval_seconds()
    else:
        assert interval_seconds() == seconds
