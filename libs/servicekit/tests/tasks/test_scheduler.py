"""Tests the scheduler of periodic jobs (Celery beat): only one replica sends each job, even after the clock is set back.

Before it sends a job, a scheduler takes a lease: a Valkey key that expires after the job's interval. JOBS has the intervals.
"""

from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from celery import Celery
from celery.beat import Scheduler
from peers.valkey import valkey
from servicekit.tasks.jobs import _Scheduler


def test_one_replica_sends_until_its_lease_expires(settings: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    senders: list[Scheduler] = []
    monkeypatch.setattr(Scheduler, "apply_entry", lambda self, *_: senders.append(self))
    first, second = (_Scheduler(Celery(set_as_current=False), lazy=True) for _ in range(2))

    def sending(*schedulers: Scheduler) -> list[Scheduler]:
        """Let these schedulers try to send the job in this order, and return those that did."""
        senders.clear()
        for scheduler in schedulers:
            scheduler.apply_entry(SimpleNamespace(name="job"))
        return senders

    with valkey(tmp_path) as server, server.client() as client:
        settings.VALKEY_URL, settings.JOBS = server.url, {"job": 600}
        client.config_set("maxmemory", 1)  # The lease must work even when Valkey is full.
        assert sending(first, second, first, second) == [first, first]
        assert 0 < client.ttl("sample_service:scheduler:job") <= 600
        client.expire("sample_service:scheduler:job", 0)
        assert sending(second, first) == [second]
        # After the clock was set back by a day, the lease has a day too much to live, and may be taken over.
        client.expire("sample_service:scheduler:job", 600 + 86_400)
        assert sending(first, second) == [first]
    assert sending(first, second) == [first, second]  # Without Valkey, every replica sends.


def test_jobs_go_on_at_their_interval_after_the_clock_is_set_back(monkeypatch: pytest.MonkeyPatch) -> None:
    app, times, sent = Celery(set_as_current=False), [datetime(2027, 5, 12, tzinfo=UTC)], []
    monkeypatch.setattr(app, "now", lambda: times[-1])
    monkeypatch.setattr(_Scheduler, "apply_entry", lambda _, entry, producer: sent.append(entry.name))
    monkeypatch.setattr(_Scheduler, "producer", None)
    app.conf.update(beat_schedule={"job": {"task": "job", "schedule": timedelta(minutes=10)}}, result_expires=None)
    scheduler = _Scheduler(app)
    # The clock goes back by a day, and the job is due ten minutes after that.
    for minutes, expected in ((0, []), (-1440, []), (9, []), (2, ["job"])):
        times.append(times[-1] + timedelta(minutes=minutes))
        scheduler.tick()
        assert sent == expected
