"""Tests that periodic work runs only in the replica whose outbox relay holds the lease.

The relay sends a service's stored events to Kafka, and a lease in the database lets only one replica's relay do so.
`LeaderPeriodic` reuses that lease as a leader election.
"""

import threading
import time
import uuid
from unittest.mock import Mock

import pytest
from service_suite import Database
from servicekit.outbox import lease
from servicekit.outbox.leadership import LeaderPeriodic
from servicekit.outbox.models import RelayLease
from servicekit.worker.periodic import STANDBY_SECONDS


class Work(LeaderPeriodic):
    name, runs = "work", 0

    def run_once(self, stop: threading.Event) -> None:
        self.runs += 1


def test_a_replica_stands_by_until_it_has_the_lease(database: Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lease, "_renewed_ms", {})  # Forget the leases that this process held in other tests.
    # The interval is 50 s. `stop.wait` returns False and then True, so each `run` makes one iteration.
    work, stop = Work(50), Mock(wait=Mock(side_effect=[False, True] * 2))
    # Another replica holds the lease.
    RelayLease.objects.create(name=lease.NAME, holder=uuid.uuid4(), expires_ms=time.time_ns() // 1_000_000 + 60_000)
    work.run(stop)
    assert work.runs == 0
    stop.wait.assert_called_with(STANDBY_SECONDS)
    RelayLease.objects.update(expires_ms=0)  # The lease expires, and this process takes it.
    assert lease.hold(uuid.uuid4())
    work.run(stop)
    assert work.runs == 1
