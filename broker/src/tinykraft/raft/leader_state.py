"""Holds the quorum leader's view of the replicas (persisted offset, last fetch) and computes the high watermark from it.

The high watermark is the largest offset that a majority of voters has persisted; the leader's own log counts only as far as it is
fsynced. A leader moves it only past the start of its own epoch, because a record of an older epoch can still be overwritten even
when a majority has it (Raft paper, section 5.4.2). An observer is a replica that fetches but does not vote. A voter is identified
by its node id and the id of its log directory. This corresponds to Kafka's ``LeaderState``.
"""

from dataclasses import dataclass
from uuid import UUID

from tinykraft.raft.messages import Fetch
from tinykraft.raft.voter_set import NO_DIRECTORY, Voter, VoterSet

UNKNOWN = -1
# An observer is forgotten after this time without a fetch, and at most this many observers are tracked.
OBSERVER_SESSION_MS = 300_000
OBSERVERS_MAX = 1000


@dataclass(slots=True)
class Progress:
    """The replication progress of one replica. Times are monotonic milliseconds; a field is `UNKNOWN` until the first fetch."""

    end_offset: int = UNKNOWN
    last_fetch_ms: int = UNKNOWN
    last_caught_up_ms: int = UNKNOWN
    # The leader's log end offset at the previous fetch, and when that was: a replica that has now reached it was caught up then.
    # `last_fetch_ms` cannot serve as that time, because `heard_of` has already advanced it.
    leader_end_offset: int = UNKNOWN
    observed_ms: int = UNKNOWN
    # The directory that holds the acknowledged records.
    directory_id: UUID = NO_DIRECTORY

    @property
    def asked(self) -> bool:  # Whether the replica has fetched from this leader yet.
        return self.last_fetch_ms != UNKNOWN

    def observe(self, offset: int, leader_end_offset: int, now: int) -> None:
        """Record a fetch from `offset`, at a time when the leader's log ended at `leader_end_offset`."""
        if offset >= leader_end_offset:
            self.last_caught_up_ms = now
        elif self.leader_end_offset != UNKNOWN and offset >= self.leader_end_offset:
            self.last_caught_up_ms = self.observed_ms
        self.last_fetch_ms = self.observed_ms = now
        self.leader_end_offset = leader_end_offset
        self.end_offset = max(self.end_offset, offset)


@dataclass(frozen=True, slots=True)
class Parked:
    """A long-polling fetch that waits for new records, a higher high watermark, or its deadline."""

    fetch: Fetch
    deadline_ms: int


class QuorumLeader:
    """The state that a leader keeps during one epoch. `parked` holds the waiting fetches by request token.

    After a disk was replaced, a node id can be in both `voters` (with its lost directory) and `observers` (with the new one). A
    leader that has removed itself is among the observers, so it counts for no majority.
    """

    def __init__(self, node_id: int, voters: tuple[int, ...], epoch_start_offset: int, now: int) -> None:
        self.node_id = node_id
        self.began_ms = now
        self.epoch_start_offset = epoch_start_offset
        self._voter_set = VoterSet.of(map(Voter, voters), is_dynamic=False)
        self.voters = {voter: Progress() for voter in voters}
        self.observers: dict[int, Progress] = {}
        self.parked: dict[int, Parked] = {}

    @property
    def majority(self) -> int:
        return len(self.voters) // 2 + 1

    def set_voters(self, voters: VoterSet) -> None:
        """Count these voters from now on. A replica that is added or removed keeps its progress."""
        self._voter_set = voters
        for removed in [voter_id for voter_id in self.voters if voter_id not in voters.voters]:
            self.observers.setdefault(removed, self.voters.pop(removed))
        for voter_id, voter in voters.voters.items():
            if voter_id not in self.voters:
                observer = self.observers.get(voter_id)
                is_known = observer is not None and observer.directory_id == voter.directory_id
                self.voters[voter_id] = self.observers.pop(voter_id) if is_known else Progress()
            self.voters[voter_id].directory_id = voter.directory_id

    def heard_of(self, replica_id: int, now: int, directory_id: UUID = NO_DIRECTORY) -> None:
        """Note that a voter is alive and follows this leader, without changing its acknowledged offset."""
        if self._voter_set.has(replica_id, directory_id):
            self.voters[replica_id].last_fetch_ms = now
            self.voters[replica_id].directory_id = directory_id

    def forget_log_of(self, replica_id: int) -> None:
        """Forget a voter's offset because its log is empty: what it acknowledged on a replaced disk must not count any more."""
        if replica_id in self.voters:
            self.voters[replica_id].end_offset = UNKNOWN

    def observe_fetch(
        self, replica_id: int, offset: int, leader_end_offset: int, now: int, directory_id: UUID = NO_DIRECTORY
    ) -> None:
        """Note that a replica has persisted the log up to `offset`. The caller has checked that its log has not diverged."""
        if self._voter_set.has(replica_id, directory_id):
            self.voters[replica_id].observe(offset, leader_end_offset, now)
        elif replica_id >= 0:
            self._forget_observers(now)
            progress = self.observers.get(replica_id)
            if progress is None or progress.directory_id != directory_id or offset == 0:
                progress = self.observers[replica_id] = Progress(directory_id=directory_id)
            progress.observe(offset, leader_end_offset, now)

    def _forget_observers(self, now: int) -> None:
        silent = [
            replica_id for replica_id, progress in self.observers.items() if now - progress.last_fetch_ms > OBSERVER_SESSION_MS
        ]
        for replica_id in silent:
            del self.observers[replica_id]
        while len(self.observers) >= OBSERVERS_MAX:
            del self.observers[next(iter(self.observers))]

    def observe_persisted(self, end_offset: int) -> None:
        """Note that the leader's own log is fsynced up to `end_offset`."""
        if (own := self.voters.get(self.node_id)) is not None:
            own.end_offset = max(own.end_offset, end_offset)

    def committed(self, high_watermark: int) -> int:
        """Return the new high watermark: what a majority has persisted, if that is in this epoch. It never decreases."""
        by_majority = sorted((progress.end_offset for progress in self.voters.values()), reverse=True)[self.majority - 1]
        return max(high_watermark, by_majority) if by_majority > self.epoch_start_offset else high_watermark

    def majority_fetched_ms(self) -> int | None:
        """Return when a majority of the voters last fetched (at first, the epoch's start); None for a sole voter."""
        others = self.majority - (self.node_id in self.voters)  # The leader itself counts towards the majority, if it votes.
        if not others:
            return None
        times = (max(progress.last_fetch_ms, self.began_ms) for voter, progress in self.voters.items() if voter != self.node_id)
        return sorted(times, reverse=True)[others - 1]

    def successors(self) -> tuple[int, ...]:
        """Return the other voters, the one that has acknowledged the most first."""
        others = [voter for voter in sorted(self.voters) if voter != self.node_id]
        return tuple(sorted(others, key=lambda voter: -self.voters[voter].end_offset))
