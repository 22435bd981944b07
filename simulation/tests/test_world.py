"""Tests the simulation's core: hosts with their own disks, addresses and clocks, crashes and restarts, steps, and the trace.

A "torn" crash is a power cut, and a "process" crash ends only the broker's process.

A `Host` is a simulated machine that runs a real broker on a virtual clock, which `run_until(ms)` advances. It restarts its broker
unless `restart_after_ms` is None, and `incarnations` counts the starts. A step is an asynchronous operation: a function that
takes a callback for its result. A `Script` is a generator of steps. The trace is the log of a run's events.
"""

import logging
from collections.abc import Callable

import pytest
from simulation.admin import Admin
from simulation.alone import SETTINGS
from simulation.oracle import Oracle
from simulation.script import Script, all_of
from simulation.trace import LINES_SHOWN, Trace
from simulation.world import Host, Simulation
from tinykraft.storage.simulated import CrashMode


@pytest.fixture(autouse=True)
def quiet(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.CRITICAL, "tinykraft")


class Witness:
    """A watcher that records each start, stop and crash of a host."""

    def __init__(self) -> None:
        self.seen: list[tuple[str, str]] = []

    def started(self, host: Host) -> None:
        self.seen.append((host.name, "started"))

    def stopped(self, host: Host) -> None:
        self.seen.append((host.name, "stopped"))

    def crashes(self, host: Host, mode: CrashMode) -> None:
        self.seen.append((host.name, mode))


def two_hosts() -> tuple[Simulation, Witness, Host, Host]:
    simulation, witness = Simulation(1), Witness()
    simulation.watchers.append(witness)
    first, second = (simulation.add_host(f"broker-{number}", number, SETTINGS) for number in (1, 2))
    first.start()
    second.start()
    simulation.run_until(1000)
    return simulation, witness, first, second


def test_hosts_crash_stop_and_restart_independently() -> None:
    simulation, witness, first, second = two_hosts()
    assert witness.seen == [("broker-1", "started"), ("broker-2", "started")]
    first.restart_after_ms = None
    first.crash("torn")
    simulation.run_until(5000)
    assert (first.broker, second.ready) == (None, True)
    first.start()
    second.stop()
    simulation.run_until(10_000)
    assert [what for name, what in witness.seen if name == "broker-1"] == ["started", "torn", "started"]
    # The end of the process after a clean stop is reported as a "process" crash.
    assert [what for name, what in witness.seen if name == "broker-2"] == ["started", "stopped", "process", "started"]
    assert (first.incarnations, second.incarnations) == (2, 2)
    # Both hosts have files with the same paths, each on its own disk.
    assert first.storage.files().keys() & second.storage.files().keys()


def test_crash_during_a_disk_operation_affects_only_its_host() -> None:
    simulation, witness, first, second = two_hosts()
    second.die_within(0, "torn")  # A power cut during the next disk operation, which the stop causes.
    simulation.later(1, second.stop)
    simulation.later(1, first.stop)
    simulation.run_until(10_000)
    assert ("broker-2", "torn") in witness.seen
    assert ("broker-2", "stopped") not in witness.seen
    assert ("broker-1", "stopped") in witness.seen
    assert second.death == "process"  # The mode of the next crash is back at its default.
    assert (first.ready, second.ready) == (True, True)


def test_hosts_have_wall_clocks_of_their_own() -> None:
    simulation, _, first, second = two_hosts()
    first.clock.wall_offset_ms = 3_600_000
    assert first.clock.wall_ms() - second.clock.wall_ms() == 3_600_000
    assert first.clock.monotonic_ms() == second.clock.monotonic_ms() == simulation.clock.now_ms


def test_broker_that_fails_to_start_records_the_error_and_is_restarted() -> None:
    simulation, _, first, second = two_hosts()
    first.stop()
    simulation.run_until(1200)
    assert first.broker is None
    first.storage.fail_writes = True
    simulation.run_until(3000)
    assert not first.ready
    # `not_started` lists errors during a start, and `fatal` those while serving.
    assert "simulated write error" in first.not_started[0]
    assert (len(first.not_started) > 1, first.fatal) == (True, [])
    first.storage.fail_writes = False
    simulation.run_until(6000)
    assert first.ready
    assert second.incarnations == 1


def test_each_client_reaches_the_host_that_it_names() -> None:
    simulation, _, _, second = two_hosts()
    # The oracle is the invariant checker that every client reports to.
    oracle = Oracle(simulation.note)
    topic_ids = []

    def create_topic(admin: Admin, name: str) -> Script:
        topic_ids.append((yield from admin.create_topic(name, 1, {})))

    for number in (1, 2):
        admin = Admin(simulation, oracle, f"admin-{number}", f"broker-{number}")
        admin.spawn(create_topic(admin, f"topic-{number}"))
    simulation.run_until(2000)
    assert len(topic_ids) == 2
    assert second.broker is not None
    assert set(second.broker.metadata.image.topics) == {"topic-2"}


def test_run_until_stops_when_the_condition_holds_or_at_the_deadline() -> None:
    simulation = Simulation(1)
    ran: list[int] = []
    for when in (10, 20, 30):
        simulation.later(when, lambda when=when: ran.append(when))  # type: ignore[misc]
    assert simulation.run_until(100, lambda: len(ran) == 2)
    assert (ran, simulation.clock.now_ms) == ([10, 20], 20)
    assert not simulation.run_until(25, lambda: len(ran) == 3)
    assert simulation.clock.now_ms == 25


def test_all_of_gives_the_outcomes_in_their_order() -> None:
    results: list[object] = []
    callbacks: list[Callable[[object], None]] = []
    # The first and third steps only store their callbacks, to finish later. The second step finishes at once.
    all_of([callbacks.append, lambda resume: resume("second"), callbacks.append])(results.append)
    assert results == []
    callbacks[1]("third")
    callbacks[0]("first")
    assert results == [["first", "second", "third"]]


def test_trace_digest_covers_every_line_and_only_the_last_lines_are_kept() -> None:
    short_trace, full_trace, different_trace = Trace(), Trace(), Trace()
    full_trace.keep_all()
    for number in range(LINES_SHOWN * 2):
        for trace in (short_trace, full_trace):
            trace.add(number, "who", "what")
        different_trace.add(number, "who", "what" if number != 3 else "something else")
    assert short_trace.digest == full_trace.digest != different_trace.digest
    assert (len(short_trace.lines), len(full_trace.lines)) == (LINES_SHOWN, LINES_SHOWN * 2)
    assert short_trace.lines[-1] == "    0.119 who: what"
    assert short_trace.tail == full_trace.tail == "\n".join(short_trace.lines)
