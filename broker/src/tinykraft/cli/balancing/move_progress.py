"""Waits for partition reassignments (moves) of `rebalance` and `decommission`, shows their progress, and says why they stall.

A move is done when the controller no longer lists it and the broker's metadata has its target. That metadata can lag behind, and
a plan made from it too early would mistake the number of old plus new replicas for the replication factor.
"""

import contextlib
import sys
from collections.abc import Collection

from tinykraft_wire.protocol.errors import KafkaError

from tinykraft.cli.client.cluster import NO_LEADER, Cluster
from tinykraft.cli.client.offsets import TopicPartition
from tinykraft.cli.client.reassignments import (
    Moves,
    PartitionStates,
    free_bytes,
    joined,
    list_moves,
    log_directories,
    name_of,
    partition_states,
    replica_sizes,
)
from tinykraft.cli.client.retrying import PAUSE_S, through_failover
from tinykraft.cli.client.throttles import is_throttled
from tinykraft.cli.failures import Failure, Unavailable

MAX_POLL_S = 1.0
# Longer than a throttle's quota window, during which a healthy move may make no progress.
WARN_AFTER_S = 20.0
# How often progress is printed if the output is not a terminal.
LINE_EVERY_S = 5.0
BAR_WIDTH = 24
MAX_NAMED = 5
# A disk with less than this may not take another batch of the default maximum size.
FULL_BELOW_BYTES = 1 << 20


class Progress:
    """Polls a set of reassignments until they complete, and prints a progress bar."""

    def __init__(self, cluster: Cluster, moves: Moves) -> None:
        self._cluster, self._clock, self._moves = cluster, cluster.clock, moves
        self._pending = dict(moves)
        self._listed: Moves = {}  # The moves that the controller still reports as in progress.
        self._states: PartitionStates = {}
        self._alive: list[int] = []
        self._sizes: dict[int, dict[TopicPartition, int]] = {broker: {} for move in moves.values() for broker in move.replicas}
        self._free: dict[int, int | None] = {}
        self._totals: dict[TopicPartition, int] = {}  # The bytes that each move has to copy in all.
        self._next_line = 0.0  # When to print the next progress line, if the output is not a terminal.
        self._line_is_open = False

    def wait(self, stall_timeout_s: float) -> None:
        """Wait for the moves. Raises Failure if they make no progress for `stall_timeout_s`, or were cancelled."""
        # `least` is the lowest (pending moves, missing bytes) seen so far, and `since` is the time of that last progress.
        least, since, warned, pause = (len(self._moves) + 1, 0), self._clock.monotonic(), False, PAUSE_S
        try:
            while True:
                copied = self._copied_bytes()
                through_failover(self._poll, self._clock)
                missing = self._missing_bytes()
                self._show(missing)
                if not self._pending:
                    return
                if (len(self._pending), missing) < least:
                    least, since, warned = (len(self._pending), missing), self._clock.monotonic(), False
                elif self._copied_bytes() < copied:
                    # A copy has begun again, as after a lost disk, so progress is measured from here.
                    least = len(self._pending), missing
                stalled_s = self._clock.monotonic() - since
                running = self._pending.keys() & self._listed.keys()
                if stalled_s >= stall_timeout_s or (stalled_s >= WARN_AFTER_S and not running):
                    raise Failure(self._stall_message(stalled_s))
                if stalled_s >= WARN_AFTER_S and not warned:
                    self._end_line()
                    print(f"Warning: {self._stall_message(stalled_s)}", file=sys.stderr)
                    warned = True
                self._clock.sleep(pause)
                pause = min(MAX_POLL_S, pause * 1.2)
        finally:
            self._end_line()

    def _poll(self) -> None:
        self._listed = list_moves(self._cluster.any())
        self._states = partition_states(self._cluster, {topic for topic, _ in self._pending})
        self._alive = self._cluster.node_ids()
        for broker in self._sizes.keys() & self._alive:
            # A broker that has just died keeps the sizes that it last reported.
            with contextlib.suppress(Unavailable):
                directories = log_directories(self._cluster, broker)
                self._sizes[broker], self._free[broker] = replica_sizes(directories), free_bytes(directories)
        for key, move in list(self._pending.items()):
            self._totals[key] = self._size(key) * len(move.adding)
            if key not in self._listed and (key not in self._states or tuple(self._states[key].replica_nodes) == move.target):
                del self._pending[key]

    def _size(self, key: TopicPartition) -> int:
        return max(self._sizes[broker].get(key, 0) for broker in self._moves[key].replicas)

    def _copied_bytes(self) -> int:
        return sum(self._sizes[new].get(key, 0) for key, move in self._pending.items() for new in move.adding)

    def _missing_bytes(self) -> int:
        return sum(self._size(key) - self._sizes[new].get(key, 0) for key, move in self._pending.items() for new in move.adding)

    def _show(self, missing: int) -> None:
        total, done = sum(self._totals.values()), len(self._moves) - len(self._pending)
        # Each partition counts as one more byte, so that empty ones show progress too.
        percent = 100 * (total - missing + done) // (total + len(self._moves))
        bar = ("#" * (BAR_WIDTH * percent // 100)).ljust(BAR_WIDTH, "-")
        line = f"[{bar}] {percent:3}%  {done}/{len(self._moves)} partitions, {in_units(total - missing)} of {in_units(total)}"
        if sys.stdout.isatty():
            print(f"\r{line}\x1b[K", end="", flush=True)  # Redraws the line; ESC [ K erases the rest of it.
            self._line_is_open = True
        elif not self._pending or self._clock.monotonic() >= self._next_line:
            print(line, flush=True)
            self._next_line = self._clock.monotonic() + LINE_EVERY_S

    def _end_line(self) -> None:
        if self._line_is_open:
            print(flush=True)
            self._line_is_open = False

    def _stall_message(self, seconds: float) -> str:
        # Finding a reason may need requests, so moves that `first_few` only counts get an empty placeholder.
        texts = [f"{name_of(key)} {self._reason(key)}" if rank < MAX_NAMED else "" for rank, key in enumerate(self._pending)]
        return f"no progress for {seconds:.0f} s: {first_few(texts)}"

    def _reason(self, key: TopicPartition) -> str:
        if key not in self._listed or key not in self._states:
            return "was cancelled or reassigned by somebody else"
        if self._states[key].leader_id == NO_LEADER:
            return f"has no leader (start broker {joined(self._listed[key].sources)})"
        behind = [broker for broker in self._listed[key].target if broker not in self._states[key].isr_nodes]
        if down := [broker for broker in behind if broker not in self._alive]:
            return f"waits for broker {joined(down)}, which is down (start or decommission it)"
        leader = self._states[key].leader_id
        for broker in (*behind, leader):
            if (free := self._free.get(broker)) is not None and free < FULL_BELOW_BYTES:
                return f"waits for broker {broker}, whose disk is full ({in_units(free)} free)"
        with contextlib.suppress(Failure, KafkaError):
            if is_throttled(self._cluster, key, leader, behind):
                return f"does not catch up on broker {joined(behind)} (is the throttle below the rate of writes?)"
        return f"does not catch up on broker {joined(behind)} (see its log, and that of the leader, broker {leader})"


def first_few(texts: Collection[str]) -> str:
    """Join the first `MAX_NAMED` texts for a message, and count the rest."""
    return "; ".join(list(texts)[:MAX_NAMED]) + (f"; and {len(texts) - MAX_NAMED} more" if len(texts) > MAX_NAMED else "")


def in_units(size: int) -> str:
    """Format a number of bytes in decimal units, as in "1.5 MB"."""
    for unit, scale in (("TB", 10**12), ("GB", 10**9), ("MB", 10**6), ("kB", 10**3)):
        if size >= scale:
            return f"{size / scale:.1f} {unit}"
    return f"{size} B"
