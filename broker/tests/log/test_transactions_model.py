"""Randomized test of a log with transactions, truncation, compaction and crashes.

What a read_committed consumer gets is compared with a naive scan of everything that was written.

`die("torn")` is a power cut, and `die("process")` a kill. `batches(log)` yields what is really in the segments, and
`read_committed` reads as a consumer does.
"""

import contextlib
import random
from collections.abc import Iterable
from typing import NamedTuple

import pytest
from repeats import soak_after
from tinykraft.storage.simulated import NodeDied
from tinykraft_wire.record.batch import BatchHeader, Buffer
from tinykraft_wire.record.markers import read_marker
from tinykraft_wire.record.records import iter_records

from .disk import Config
from .transactional import KEY, Node, batches, read_committed

PRODUCERS = (1, 2, 3)


class Written(NamedTuple):
    """A batch. `committed` is None unless it is a marker, `key` None unless it has a record."""

    offset: int
    producer_id: int
    committed: bool | None
    key: bytes | None


def scanned(found: Iterable[tuple[BatchHeader, Buffer]]) -> list[Written]:
    history = []
    for header, batch in found:
        if marker := read_marker(batch, header):
            history.append(Written(header.base_offset, header.producer_id, marker.committed, None))
        elif not header.is_control:
            key = next((record.key for record in iter_records(batch, header)), None)
            history.append(Written(header.base_offset, header.producer_id, None, key))
    return history


def stable_offset(history: list[Written], high_watermark: int, start_offset: int) -> int:
    """Compute the last stable offset naively: where the oldest transaction without a replicated marker begins."""
    began: dict[int, int] = {}
    for written in history:
        if written.offset < high_watermark and written.committed is not None:
            began.pop(written.producer_id, None)
        elif written.offset < high_watermark and written.producer_id >= 0:
            began.setdefault(written.producer_id, written.offset)
    return min(high_watermark, max(start_offset, min(began.values(), default=high_watermark)))


def committed_records(history: list[Written]) -> dict[int, bytes]:
    """Return the key of every committed record by offset. Going backwards, a producer's last seen marker decides."""
    outcome, found = {-1: True}, {}  # Records without a producer (-1) always count as committed.
    for written in reversed(history):
        if written.committed is not None:
            outcome[written.producer_id] = written.committed
        elif written.key is not None and outcome.get(written.producer_id):
            found[written.offset] = written.key
    return dict(sorted(found.items()))


class Run:
    """One random sequence of operations on a log, determined by a seed."""

    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.compacts = seed % 2 == 1
        policy = "compact" if self.compacts else "delete"
        self.node = Node(
            Config(segment_bytes=500, cleanup_policy=policy, delete_retention_ms=500, min_cleanable_dirty_ratio=0.01)
        )
        self.history: list[Written] = []
        self.high_watermark = 0

    def write(self) -> None:
        producer_id, key = self.rng.choice((-1, *PRODUCERS)), b"%d" % self.rng.randrange(6)
        self.history.append(Written(self.node.write(producer_id, key=key), producer_id, None, key))

    def end(self) -> None:
        producer_id, committed = self.rng.choice(PRODUCERS), self.rng.random() < 0.5
        self.history.append(Written(self.node.end(producer_id, committed=committed), producer_id, committed, None))

    def replicate(self) -> None:
        """Advance the high watermark by a random amount."""
        self.high_watermark = self.rng.randint(self.high_watermark, self.node.log.log_end_offset)

    def truncate(self) -> None:
        log = self.node.log
        offset = self.rng.randint(self.high_watermark, log.log_end_offset)
        if offset > log.log_start_offset:
            log.truncate_to(offset)
            self.history = [written for written in self.history if written.offset < offset]

    def flush(self) -> None:
        self.node.logs.write_high_watermarks({KEY: self.high_watermark})
        self.node.flush()

    def shorten(self) -> None:
        """Compact the log, possibly crashing midway, or else advance its start offset."""
        node = self.node
        self.flush()
        if not self.compacts:
            node.log.advance_start(self.rng.randint(0, self.high_watermark))
            return
        dies = self.rng.random() < 0.3
        if dies:
            node.storage.die_after(self.rng.randrange(30), self.rng)
        with contextlib.suppress(NodeDied):
            node.cleaner.clean(lambda key: self.high_watermark)
            node.settle()
        if dies:
            self.crash()

    def crash(self) -> None:
        node, durable = self.node, self.node.log.persisted_end_offset
        node.die("torn" if self.rng.random() < 0.7 else "process", self.rng.randrange(1000))
        node.open()
        # Unsynced records may be gone and truncated ones may be back, so take the unsynced part from the log itself.
        self.history = [written for written in self.history if written.offset < durable]
        self.history += [written for written in scanned(batches(node.log)) if written.offset >= durable]
        self.high_watermark = min(max(self.high_watermark, node.log.log_start_offset), node.log.log_end_offset)

    def restart(self) -> None:
        """Stop cleanly, possibly damage a transaction index, and reopen."""
        node = self.node
        node.stop(self.high_watermark)
        if indexes := node.files(".txnindex"):
            path = self.rng.choice(indexes)
            data = node.storage.read(path)
            # Intact, missing, one 34-byte entry short, torn, zeroed or doubled.
            harmed = self.rng.choice((data, None, data[:-34], data[:-5], bytes(len(data)), data + data))
            if harmed is None:
                node.storage.remove(path)
            elif harmed != data:
                node.storage.write_atomically(path, harmed)
        node.open()

    def check(self) -> None:
        log, high_watermark = self.node.log, self.high_watermark
        present, start = scanned(batches(log)), log.log_start_offset
        stable = log.last_stable_offset(high_watermark)
        # The lower and upper bound differ only for a transaction whose first records have been deleted.
        assert stable_offset(self.history, high_watermark, start) <= stable <= stable_offset(present, high_watermark, start)
        # A consumer that starts at a random offset gets exactly the committed records that are still in the log.
        committed = {offset: key for offset, key in committed_records(self.history).items() if start <= offset < stable}
        offset = self.rng.randint(start, max(start, stable))
        read = [record.offset for record in read_committed(log, offset, stable, self.rng.choice((1, 200, 10_000)))]
        assert read == [
            written.offset for written in present if written.offset >= offset and written.key and written.offset in committed
        ]
        # No committed record is lost, except those that compaction has replaced.
        newest = {key: offset for offset, key in committed.items()}
        needed = set(newest.values()) if self.compacts else set(committed)
        assert needed <= {written.offset for written in present if written.key}


def play(seed: int) -> None:
    run = Run(seed)
    weights = {run.write: 30, run.end: 20, run.replicate: 10, run.truncate: 2, run.flush: 2, run.shorten: 3}
    weights |= {run.crash: 2, run.restart: 2}
    for act in run.rng.choices(list(weights), list(weights.values()), k=200):
        act()
        if act not in (run.write, run.end):
            run.check()
    assert run.node.failures == []


@pytest.mark.ci
@pytest.mark.parametrize("seed", soak_after(4, range(12)))  # The seeds after the first four run only in the soak tier.
def test_read_committed_matches_a_naive_scan(seed: int) -> None:
    play(seed)


@pytest.mark.soak
def test_read_committed_matches_a_naive_scan_with_more_seeds() -> None:
    for seed in range(12, 100):
        play(seed)
