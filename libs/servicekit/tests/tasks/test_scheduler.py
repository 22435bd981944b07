"""Beat in several replicas."""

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
        senders.clear()
        for one in schedulers:
            one.apply_entry(SimpleNamespace(name="job"))
        return senders

    with valkey(tmp_path) as server, server.client() as client:
        settings.VALKEY_URL, settings.JOBS = server.url, {"job": 600}
        client.config_set("maxmemory", 1)
        assert sending(first, second, first, second) == [first, first]
        assert 0 < client.ttl("sample_service:scheduler:job") <= 600
        client.expire("sample_service:scheduler:job", 0)
        assert sending(second, first) == [second]
    assert sending(first, second) == [first, second]
