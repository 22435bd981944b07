"""Tests of `SimulatedStorage`, an in-memory file system: what survives a crash, injected faults, and seeded determinism.

A crash in the mode "process" kills only the process. The mode "torn" is a power cut, which loses data that was not fsynced.

`fsync_soon` is a background fsync, which calls back as the simulated clock advances. `die_after(n, rng)` makes the node crash
(`NodeDied`) in the modifying operation after the next n. `space(path)[1]` is the free bytes, and `event_counts` counts faults by
name.
"""

import contextlib
import errno
import random
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.storage.port import FSYNCS_AT_ONCE, File, InUseError, Lane, ReadError
from tinykraft.storage.simulated import FSYNC_DELAY_MS, STILL_OPEN, NodeDied, SimulatedStorage

SEEDS = range(200)


def disk(**faults: Any) -> tuple[SimulatedClock, SimulatedStorage]:
    clock = SimulatedClock()
    storage = SimulatedStorage(clock, **faults)
    storage.make_directory("/d")
    storage.fsync_directory("/")
    return clock, storage


def after_torn_crash(seed: int, act: Callable[[SimulatedStorage], None]) -> SimulatedStorage:
    """Run `act` on a new storage, cut the power, and return the storage."""
    _, storage = disk()
    act(storage)
    storage.crash(random.Random(seed), "torn")
    return storage


def test_process_crash_keeps_everything_written() -> None:
    _, storage = disk()
    storage.open("/d/log").append([b"never fsynced"])
    storage.crash(random.Random(1), "process")
    assert storage.read("/d/log") == b"never fsynced"


def test_a_power_cut_keeps_what_was_fsynced_and_a_prefix_of_the_rest() -> None:
    def act(storage: SimulatedStorage) -> None:
        file = storage.open("/d/log")
        file.append([b"durable"])
        file.fsync()
        storage.fsync_directory("/d")
        file.append([b"ABCDEFGH"])

    found = [after_torn_crash(seed, act).read("/d/log") for seed in SEEDS]
    assert all(data.startswith(b"durable") for data in found)
    assert all(len(data) <= len(b"durableABCDEFGH") for data in found)
    prefixes = {data for data in found if b"durableABCDEFGH".startswith(data)}
    assert prefixes == {b"durableABCDEFGH"[:end] for end in range(7, 16)}
    assert any(data.endswith(b"\0") for data in found), "some crashes leave a tail of zeros"
    assert any(data not in prefixes and not data.endswith(b"\0") for data in found), "some crashes leave a tail of garbage"


def test_a_file_whose_name_was_not_fsynced_may_be_gone() -> None:
    def act(storage: SimulatedStorage) -> None:
        for name in ("a", "b", "c"):
            file = storage.open(f"/d/{name}")
            file.append([b"x"])
            file.fsync()

    found = {tuple(after_torn_crash(seed, act).list_directory("/d")) for seed in SEEDS}
    assert found == {(), ("a",), ("a", "b"), ("a", "b", "c")}


def test_rename_is_atomic_in_a_power_cut() -> None:
    def act(storage: SimulatedStorage) -> None:
        for name, data in (("old", b"old"), ("new", b"new")):
            file = storage.open(f"/d/{name}")
            file.append([data])
            file.fsync()
            file.close()
        storage.fsync_directory("/d")
        storage.rename("/d/new", "/d/old")

    for seed in SEEDS:
        storage = after_torn_crash(seed, act)
        state = [(name, storage.read(f"/d/{name}")) for name in storage.list_directory("/d")]
        assert state in ([("new", b"new"), ("old", b"old")], [("old", b"new")])


def test_only_a_durable_replacement_is_certain_to_survive_a_power_cut() -> None:
    def durable(storage: SimulatedStorage) -> None:
        storage.write_atomically("/d/f", b"old")
        storage.write_atomically("/d/f", b"new")

    def undurable(storage: SimulatedStorage) -> None:
        storage.write_atomically("/d/f", b"old")
        storage.write_atomically("/d/f", b"new", durable=False)

    assert {after_torn_crash(seed, durable).read("/d/f") for seed in SEEDS} == {b"new"}
    found = {after_torn_crash(seed, undurable).read("/d/f") for seed in SEEDS}
    assert {b"old", b"new"} < found
    assert any(len(data) < 3 for data in found), "the rename may reach the disk before the file's bytes"


def test_power_cut_may_undo_a_truncation() -> None:
    def act(storage: SimulatedStorage) -> None:
        file = storage.open("/d/log")
        file.append([b"0123456789"])
        file.fsync()
        storage.fsync_directory("/d")
        file.truncate(4)

    found = {after_torn_crash(seed, act).read("/d/log") for seed in SEEDS}
    assert found == {b"0123", b"0123456789"}


def test_data_that_survived_a_power_cut_survives_the_next() -> None:
    for seed in SEEDS:
        rng = random.Random(seed)
        _, storage = disk()
        storage.open("/d/log").append([bytes(range(100))])
        storage.crash(rng, "torn")
        first = {name: storage.read(f"/d/{name}") for name in storage.list_directory("/d")}
        storage.crash(rng, "torn")
        assert {name: storage.read(f"/d/{name}") for name in storage.list_directory("/d")} == first


def test_a_crash_follows_from_its_seed() -> None:
    def act(storage: SimulatedStorage) -> None:
        for number in range(10):
            storage.open(f"/d/{number}").append([bytes([number]) * 100])

    def state(seed: int) -> list[tuple[str, bytes]]:
        storage = after_torn_crash(seed, act)
        return [(name, storage.read(f"/d/{name}")) for name in storage.list_directory("/d")]

    assert [state(seed) for seed in range(20)] == [state(seed) for seed in range(20)]
    assert len({str(state(seed)) for seed in range(20)}) > 10


def test_handles_callbacks_and_locks_die_with_the_node() -> None:
    clock, storage = disk()
    file = storage.open("/d/log")
    file.append([b"x"])
    storage.lock("/d/.lock")
    responses: list[OSError | None] = []
    storage.fsync_soon([file], responses.append)
    storage.crash(random.Random(1))
    clock.run_until(1000)
    assert responses == []
    for use in (lambda: file.append([b"y"]), lambda: file.pread(1, 0), file.fsync, lambda: file.truncate(0)):
        with pytest.raises(OSError, match="crashed") as caught:
            use()
        assert caught.value.errno == errno.EBADF
    storage.lock("/d/.lock")
    assert storage.open("/d/log").pread(1, 0) == b"x"


def test_fsyncing_covers_what_was_written_before_the_call_and_takes_its_time() -> None:
    clock, storage = disk(fsync_delay_ms=7)
    file = storage.open("/d/log")
    storage.fsync_directory("/d")
    file.append([b"covered"])
    done: list[int] = []
    storage.fsync_soon([file], lambda error: done.append(clock.monotonic_ms()))
    file.append([b" not covered"])
    clock.run_until(6)
    assert done == []
    clock.run_until(7)
    assert done == [7]
    outcomes = set()
    for seed in SEEDS:
        clock, storage = disk()
        file = storage.open("/d/log")
        storage.fsync_directory("/d")
        file.append([b"covered"])
        storage.fsync_soon([file], lambda error: None)
        file.append([b" not covered"])
        clock.run_until(FSYNC_DELAY_MS)
        storage.crash(random.Random(seed), "torn")
        assert storage.read("/d/log").startswith(b"covered")
        outcomes.add(len(storage.read("/d/log")))
    assert min(outcomes) == len(b"covered")


def test_full_disk_rejects_writes_until_space_is_freed() -> None:
    _, storage = disk(capacity_bytes=10)
    file = storage.open("/d/log")
    file.append([b"123456"])
    with pytest.raises(OSError, match="no space") as caught:
        file.append([b"78901"])
    assert caught.value.errno == errno.ENOSPC
    assert file.pread(100, 0) == b"123456"
    assert storage.space("/d")[1] == 4
    file.append([b"7890"])
    assert storage.space("/d")[1] == 0
    with pytest.raises(OSError, match="no space"):
        storage.write_atomically("/d/checkpoint", b"x")
    assert storage.list_directory("/d") == ["log"]
    file.truncate(2)
    storage.write_atomically("/d/checkpoint", b"x" * 3)
    storage.write_atomically("/d/checkpoint", b"y" * 5)
    assert storage.space("/d")[1] == 3
    storage.remove("/d/checkpoint")
    file.close()
    storage.remove_tree("/d")
    storage.make_directory("/d")
    assert storage.space("/d")[1] == 10


def test_space_is_counted_again_after_a_crash() -> None:
    for seed in range(20):
        _, storage = disk(capacity_bytes=1000)
        storage.open("/d/a").append([bytes(300)])
        storage.crash(random.Random(seed), "torn")
        sizes = sum(storage.size(f"/d/{name}") for name in storage.list_directory("/d"))
        assert storage.space("/d")[1] == 1000 - sizes


def test_injected_write_and_fsync_errors_are_raised_and_persist_nothing() -> None:
    clock, storage = disk()
    file = storage.open("/d/log")
    storage.fail_writes = True
    with pytest.raises(OSError, match="write error") as caught:
        file.append([b"x"])
    assert caught.value.errno == errno.EIO
    assert file.size == 0
    storage.fail_writes = False
    file.append([b"x"])
    storage.fail_fsync = True
    responses: list[OSError | None] = []
    storage.fsync_soon([file], responses.append)
    clock.run_until(100)
    assert responses[0] is not None
    assert (responses[0].errno, responses[0].filename) == (errno.EIO, "/d/log")
    with pytest.raises(OSError, match="fsync error"):
        file.fsync()
    with pytest.raises(OSError, match="fsync error"):
        storage.write_atomically("/d/checkpoint", b"x")
    storage.fail_fsync = False
    outcomes = set()
    for seed in SEEDS:
        _, other = disk()
        failing = other.open("/d/log")
        other.fsync_directory("/d")
        failing.append([b"x"])
        other.fail_fsync = True
        with pytest.raises(OSError, match="fsync error"):
            failing.fsync()
        other.crash(random.Random(seed), "torn")
        outcomes.add(other.read("/d/log"))
    assert b"" in outcomes, "a failed fsync makes nothing durable"


def test_rename_across_directories_is_rejected() -> None:
    _, storage = disk()
    storage.make_directory("/e")
    storage.open("/d/f").close()
    with pytest.raises(OSError, match="within one directory"):
        storage.rename("/d/f", "/e/f")


def test_modification_times_are_the_clocks() -> None:
    clock, storage = disk()
    clock.run_until(5000)
    file = storage.open("/d/log")
    first = storage.modified_ms("/d/log")
    clock.run_until(9000)
    file.append([b"x"])
    assert storage.modified_ms("/d/log") - first == 4000


def work(storage: SimulatedStorage) -> None:
    """Perform each kind of modifying operation at least once."""
    storage.make_directory("/d/sub")
    file = storage.open("/d/log")
    file.append([b"first"])
    file.fsync()
    file.append([b"second"])
    file.truncate(7)
    storage.fsync_soon([file], lambda error: None, ["/d"])
    storage.write_atomically("/d/checkpoint", b"old")
    storage.write_atomically("/d/checkpoint", b"new", durable=False)
    file.close()
    storage.rename("/d/log", "/d/log.deleted")
    storage.remove("/d/log.deleted")
    storage.remove_tree("/d/sub")
    storage.fsync_directory("/d")


def test_a_node_may_die_in_any_operation() -> None:
    """The interrupted operation is done, not done or partly written, and no later one has happened."""
    states = set()
    for seed in range(40):
        for operations in range(1000):
            _, storage = disk()
            storage.die_after(operations, random.Random(seed))
            try:
                work(storage)
            except NodeDied:
                storage.crash(random.Random(seed), "process")
                names = storage.list_directory("/d")
                states.add((*names, storage.read("/d/log") if "log" in names else b""))
            else:
                break
        assert 15 < operations < 30  # `work` completes after about this many operations, so the node has died in each of them.
    logs = {state[-1] for state in states}
    assert {b"", b"fir", b"first", b"firstsec", b"firstsecond", b"firstse"} <= logs
    assert all(b"firstsecond".startswith(data) for data in logs)
    assert any("checkpoint.tmp" in state for state in states)


def test_node_death_is_not_caught_by_except_exception() -> None:
    _, storage = disk()
    storage.die_after(0, random.Random(1))

    def open_and_handle() -> None:
        with contextlib.suppress(Exception):
            storage.open("/d/log")

    with pytest.raises(NodeDied):
        open_and_handle()
    assert not issubclass(NodeDied, Exception)
    storage.crash(random.Random(1))
    storage.open("/d/log")


def test_surviving_files_predicts_what_every_power_cut_keeps() -> None:
    kept = set()
    for seed in SEEDS:
        clock, storage = disk()
        rng = random.Random(seed)
        storage.die_after(rng.randrange(20), rng)
        with contextlib.suppress(NodeDied):
            work(storage)
        clock.run_until(rng.randrange(5))
        assert storage.files().keys() >= {f"/d/{name}" for name in storage.list_directory("/d") if name != "sub"}
        surviving = storage.files(surviving=True)
        storage.crash(rng, "torn")
        for path, data in surviving.items():
            assert storage.read(path).startswith(data)
            kept.add((path, data))
    assert {("/d/checkpoint", b"old"), ("/d/log", b"first")} <= kept


def test_a_quick_fsync_overtakes_a_slow_one() -> None:
    clock, storage = disk(fsync_delay_ms=50)
    file = storage.open("/d/log")
    done: list[str] = []
    storage.fsync_soon([file], lambda error: done.append("slow"))
    storage.fsync_delay_ms = 1
    storage.fsync_soon([file], lambda error: done.append("quick"))
    clock.run_until(49)
    assert done == ["quick"]
    clock.run_until(60)
    assert done == ["quick", "slow"]


def test_inside_shows_a_files_content_and_truncation_count() -> None:
    _, storage = disk()
    file = storage.open("/d/log")
    seen = storage.inside("/d")["log"]  # `inside` gives live views of a directory's files; `cuts` counts truncations.
    file.append([b"12345"])
    assert (seen.content, seen.cuts) == (b"12345", 0)  # type: ignore[union-attr]
    file.truncate(3)
    file.append([b"45"])
    assert (seen.content, seen.cuts) == (b"12345", 1)  # type: ignore[union-attr]
    assert storage.inside("/d")["log"] is seen
    assert storage.inside("/nowhere") == {}


def test_bad_sectors_fail_reads_until_they_are_written_anew() -> None:
    _, storage = disk()
    file = storage.open("/d/log")
    file.append([b"0123456789"])
    storage.fail_reads("/d/log", 3, 5)  # Bytes 3 and 4 become unreadable.
    for position, length in ((0, 4), (4, 1), (0, 10)):
        with pytest.raises(ReadError, match="read error") as caught:
            file.pread(length, position)
        assert (caught.value.errno, caught.value.filename) == (errno.EIO, "/d/log")
    with pytest.raises(ReadError):
        storage.read("/d/log")
    assert (file.pread(3, 0), file.pread(9, 5), file.pread(0, 4)) == (b"012", b"56789", b"")
    assert storage.event_counts["read error"] == 4
    storage.crash(random.Random(1))
    with pytest.raises(ReadError):
        storage.read("/d/log")
    again = storage.open("/d/log")
    again.truncate(4)
    with pytest.raises(ReadError):
        again.pread(4, 0)
    again.truncate(3)
    again.append([b"new"])
    assert storage.read("/d/log") == b"012new"
    storage.fail_reads("/d/log")
    storage.heal_reads()
    assert storage.read("/d/log") == b"012new"


def test_a_lane_serves_several_calls_at_a_time_and_the_files_of_one_call_in_turn() -> None:
    clock, storage = disk(fsync_delay_ms=3)
    done: list[int] = []
    for number in range(1000):
        file = storage.open(f"/d/{number}")
        file.append([b"x"])
        storage.fsync_soon([file], lambda error: done.append(clock.monotonic_ms()))
    clock.run_until(10_000)
    assert done == [3 * (1 + number // FSYNCS_AT_ONCE) for number in range(1000)]
    began = clock.monotonic_ms()
    files = [storage.open(f"/d/{number}") for number in range(100)]
    for file in files:
        file.append([b"y"])
    storage.fsync_soon(files, lambda error: done.append(clock.monotonic_ms()), ["/d"])
    clock.run_until(20_000)
    assert done[-1] - began == 3 * 101, "together they take as long as one after the other"


def test_a_lane_does_not_wait_for_the_other() -> None:
    """A lane is a queue of background fsyncs. The metadata quorum has its own, and the default lane is for partitions."""
    clock, storage = disk(fsync_delay_ms=3)
    done: list[str] = []
    storage.delay_fsyncs(5000)
    storage.fsync_soon([], lambda error: done.append("partitions"))
    storage.fsync_soon([], lambda error: done.append("quorum"), lane=Lane.QUORUM)
    clock.run_until(4999)
    assert done == ["quorum"]
    clock.run_until(6000)
    assert done == ["quorum", "partitions"]
    assert storage.event_counts["fsync behind a long queue"] == 1


def test_descriptor_limit_also_counts_duplicates_for_fsyncs() -> None:
    """A background fsync holds a duplicate of its file's descriptor until it completes."""
    clock, storage = disk()
    storage.descriptors_max = 2
    first, second = storage.open("/d/1"), storage.open("/d/2")
    for use in (lambda: storage.open("/d/3"), lambda: storage.read("/d/1"), lambda: storage.write_atomically("/d/4", b"")):
        with pytest.raises(OSError, match="too many open files") as caught:
            use()
        assert caught.value.errno == errno.EMFILE
    responses: list[OSError | None] = []
    storage.fsync_soon([first], responses.append)
    clock.run_until(100)
    assert responses[0] is not None
    assert responses[0].errno == errno.EMFILE
    second.close()
    second.close()
    storage.fsync_soon([first], responses.append)
    with pytest.raises(OSError, match="too many open files"):
        storage.open("/d/3")
    clock.run_until(200)
    assert responses[1] is None
    storage.open("/d/3").close()


def test_fsync_without_a_descriptor_closes_its_file_generator() -> None:
    """Whether a generator that gives files is closed must not depend on the garbage collector."""
    _, storage = disk()
    closed: list[bool] = []

    def files() -> Iterator[File]:
        try:
            yield storage.open("/d/1")
        finally:
            closed.append(True)

    storage.descriptors_max = 1
    storage.fsync_soon(files(), lambda error: None)
    assert closed == [True]


def test_on_exhausted_may_free_a_descriptor() -> None:
    """The storage calls the hook `on_exhausted` when it has no descriptor left, and retries if the hook returns True."""
    _, storage = disk()
    files = [storage.open(f"/d/{number}") for number in range(3)]
    storage.descriptors_max = 3

    def close_one() -> bool:
        if files:
            files.pop().close()
            return True
        return False

    storage.on_exhausted = close_one
    storage.open("/d/new")
    assert len(files) == 2


# What Windows refuses while /d/sub/log is open.
REFUSED: dict[str, Callable[[SimulatedStorage], None]] = {
    "remove": lambda storage: storage.remove("/d/sub/log"),
    "rename": lambda storage: storage.rename("/d/sub/log", "/d/sub/new"),
    "rename over it": lambda storage: storage.rename("/d/sub/other", "/d/sub/log"),
    "write over it": lambda storage: storage.write_atomically("/d/sub/log", b"new"),
    "rename a directory above it": lambda storage: storage.rename("/d", "/e"),
    "remove a directory above it": lambda storage: storage.remove_tree("/d"),
}


@pytest.mark.parametrize("holder", ["file", "lock", "scanner"])
@pytest.mark.parametrize("change", REFUSED.values(), ids=REFUSED)
def test_an_open_file_keeps_its_name_until_it_is_closed(change: Callable[[SimulatedStorage], None], holder: str) -> None:
    _, storage = disk()
    storage.make_directory("/d/sub")
    for name in ("log", "other"):
        storage.write_atomically(f"/d/sub/{name}", name.encode())
    before = storage.files()
    if holder == "scanner":
        storage.hold_files(["/d/sub/log"])
    close = {
        "file": lambda: storage.open("/d/sub/log").close,
        "lock": lambda: storage.lock("/d/sub/log").release,
        "scanner": lambda: lambda: storage.hold_files(()),
    }[holder]()
    with pytest.raises(PermissionError) as refusal:
        change(storage)
    # The node's own open file is a bug, which must not pass as a refusal that callers survive.
    assert isinstance(refusal.value, InUseError) == (holder == "scanner") == (not storage.event_counts[STILL_OPEN])
    assert storage.files() == before
    close()
    change(storage)
    assert storage.files() != before


def test_a_crash_closes_the_files_of_the_node_but_not_those_of_a_scanner() -> None:
    clock, storage = disk()
    stale = storage.open("/d/own")
    storage.open("/d/held")
    storage.hold_files(["/d/held"])
    storage.crash(random.Random(0))
    stale.close()
    results: list[OSError | None] = []
    storage.remove_soon(["/d/held", "/d/own"], results.append)
    clock.run_until(1)
    assert ([type(error) for error in results], storage.list_directory("/d")) == ([InUseError], ["held"])


def test_a_rename_does_not_replace_a_directory() -> None:
    _, storage = disk()
    storage.make_directory("/e")
    with pytest.raises(PermissionError, match="cannot replace a directory"):
        storage.rename("/d", "/e")


def test_a_disk_that_ignores_case_keeps_the_first_spelling() -> None:
    _, storage = disk()
    storage.ignores_case = True
    storage.make_directory("/D/Sub")
    storage.write_atomically("/d/sub/Log", b"old")
    storage.write_atomically("/d/SUB/log", b"new")
    assert storage.files() == {"/d/Sub/Log": b"new"}
