"""Tests of `Upkeep`, which runs a node's periodic tasks: flushing, checkpoints, retention, compaction and producer expiry."""

from collections import Counter
from collections.abc import Callable
from typing import Any

import pytest
from tinykraft.clock import simulated
from tinykraft.clock.grace_period import GRACE_MS, PAUSE_MS
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.config import BrokerConfig
from tinykraft.config.sources import SHIPPED
from tinykraft.node.upkeep import Upkeep

PRODUCER_EXPIRATION_CHECK_MS = 600_000  # The default of producer.id.expiration.check.interval.ms.


class Parts:
    """Stands in for the log manager, the replica manager and the cleaner, and counts the calls."""

    def __init__(self) -> None:
        self.done: Counter[str] = Counter()
        self.expiration_ms = 0

    def flush_soon(self) -> None:
        self.done["flush"] += 1

    def expire_producers(self, expiration_ms: int) -> None:
        self.done["expire"] += 1
        self.expiration_ms = expiration_ms

    def checkpoint_high_watermarks(self) -> None:
        self.done["checkpoint"] += 1

    def apply_retention(self) -> None:
        self.done["retention"] += 1

    def high_watermark_of(self, key: tuple[str, int]) -> int:
        return 0

    def clean(self, high_watermark_of: Callable[[tuple[str, int]], int]) -> None:
        self.done["clean"] += 1


def upkeep(more: dict[str, str] | None = None) -> tuple[SimulatedClock, Parts, Upkeep]:
    config = BrokerConfig(
        SHIPPED
        | {
            "log.flush.offset.checkpoint.interval.ms": "1000",
            "replica.high.watermark.checkpoint.interval.ms": "300",
            "log.retention.check.interval.ms": "5000",
            "log.cleaner.backoff.ms": "4000",
            "producer.id.expiration.ms": "1234",
        }
        | (more or {})
    )
    clock, parts = SimulatedClock(), Parts()
    all_parts: Any = parts
    return clock, parts, Upkeep(config, clock, all_parts, all_parts, all_parts)


def test_no_task_runs_before_the_start() -> None:
    clock, parts, _ = upkeep()
    clock.run_until(PRODUCER_EXPIRATION_CHECK_MS * 2)
    assert parts.done == {}


def test_each_task_has_an_interval_of_its_own() -> None:
    clock, parts, tasks = upkeep()
    tasks.start()
    clock.run_until(299)
    assert parts.done == {}
    clock.run_until(10_000)
    assert parts.done == {"flush": 10, "checkpoint": 33, "retention": 2, "clean": 2}
    clock.run_until(PRODUCER_EXPIRATION_CHECK_MS)
    assert (parts.done["expire"], parts.expiration_ms) == (1, 1234)
    assert parts.done["flush"] == PRODUCER_EXPIRATION_CHECK_MS // 1000


def test_no_task_runs_after_the_stop() -> None:
    clock, parts, tasks = upkeep()
    tasks.start()
    clock.run_until(5000)
    before = dict(parts.done)
    tasks.stop()
    tasks.stop()
    clock.run_until(PRODUCER_EXPIRATION_CHECK_MS * 2)
    assert parts.done == before
    assert clock.next_ms() is None


def test_retention_and_producer_expiry_wait_after_a_long_sleep(monkeypatch: pytest.MonkeyPatch) -> None:
    clock, parts, tasks = upkeep()
    tasks.start()
    monkeypatch.setattr(simulated, "WALL_START_MS", simulated.WALL_START_MS + 30 * PAUSE_MS)
    clock.run_until(GRACE_MS)
    assert set(parts.done) == {"flush", "checkpoint", "clean"}
    clock.run_until(2 * PRODUCER_EXPIRATION_CHECK_MS)
    assert parts.done["retention"] > 0
    assert parts.done["expire"] == 1


def test_internal_settings_hurry_the_expiry_of_producers_and_the_first_retention() -> None:
    clock, parts, tasks = upkeep({"producer.id.expiration.check.interval.ms": "100", "log.initial.task.delay.ms": "0"})
    tasks.start()
    clock.run_until(299)
    assert parts.done == {"expire": 2, "flush": 1, "retention": 1}
