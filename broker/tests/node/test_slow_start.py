"""Tests of a node whose log recovery takes long: it follows the quorum meanwhile, and handles topic changes and a stop.

Recovery runs in small steps, which the scheduler `Slices` spreads over iterations (turns) of the event loop.
"""

import pytest
from tinykraft.clock import slices
from tinykraft.log import segment
from tinykraft.log.log_manager import CLEAN_SHUTDOWN
from tinykraft.log.recovery import LogLoader
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState

from .machines import Machines

pytestmark = pytest.mark.ci
RECORDS = 40


class Recovery:
    """Node 3 was killed and is recovering the log of `t`. Each turn checks one batch, and takes a second while `is_slow`."""

    def __init__(self, monkeypatch):
        self.machines = machines = Machines()
        machines.start()
        machines.create()
        assert [machines.produce() for _ in range(RECORDS)] == [ErrorCode.NONE] * RECORDS
        self.node = machines[3]
        self.node.kill()
        self.checked, self.is_slow = 0, True
        note, next_turn = LogLoader._note_checked, slices.Slices._next_turn

        def counted(loader, header):
            """Count the batches of `t` that recovery has checked."""
            self.checked += loader._directory.endswith("/t-0")
            note(loader, header)

        def delayed(scheduler):
            """Delay each turn of node 3 by a second, once it has begun to check `t`."""
            if self.is_slow and self.checked and scheduler is self.node.broker._slices:
                scheduler.clock.call_at(scheduler.clock.monotonic_ms() + 1000, lambda: next_turn(scheduler))
            else:
                next_turn(scheduler)

        monkeypatch.setattr(segment, "BATCHES_PER_STEP", 1)
        monkeypatch.setattr(slices, "STEPS_PER_TURN", 1)
        monkeypatch.setattr(LogLoader, "_note_checked", counted)
        monkeypatch.setattr(slices.Slices, "_next_turn", delayed)
        self.node.start()
        machines.until(lambda: self.checked > 0)

    def finish(self):
        """Let the recovery complete at full speed, and return the log of `t`."""
        self.is_slow = False
        self.machines.until(lambda: self.node.ready)
        assert self.node.fatal == []
        return self.node.broker.services.replicas.find("t", 0).log


@pytest.fixture
def recovery(monkeypatch):
    return Recovery(monkeypatch)


def test_node_follows_the_quorum_but_stays_fenced_until_its_logs_are_recovered(recovery):
    recovery.machines.create("other", (1, 2))
    assert recovery.checked < RECORDS
    assert (recovery.node.ready, recovery.node.registration.fenced) == (False, True)
    assert (recovery.finish().log_end_offset, recovery.checked) == (RECORDS, RECORDS)


def test_a_topic_that_is_created_again_meanwhile_gets_none_of_the_old_records(recovery):
    recovery.machines.ask(1, DeleteTopicsRequest(topics=[DeleteTopicState(name="t")], timeout_ms=10_000))
    recovery.machines.until(lambda: all("t" not in machine.broker.metadata.image.topics for machine in recovery.machines.up))
    recovery.machines.create()
    assert recovery.checked < RECORDS
    assert recovery.finish().log_end_offset == 0


def test_stop_during_recovery_is_not_clean_and_loses_nothing(recovery):
    recovery.node.stop()
    assert recovery.checked < RECORDS
    assert not recovery.node.storage.exists(f"{recovery.node.broker.logs.directory}/{CLEAN_SHUTDOWN}")
    recovery.node.start()
    assert recovery.finish().log_end_offset == RECORDS
