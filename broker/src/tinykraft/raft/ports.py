"""Defines the inputs of the Raft state machine (`core`), which does no I/O: a read-only view of the log, and the timeouts."""

from dataclasses import dataclass
from typing import Protocol

from tinykraft.raft.messages import EpochEnd


class LogView(Protocol):
    """The read-only view of the metadata log that the core needs. `quorum_log.QuorumLog` implements it."""

    @property
    def end_offset(self) -> int: ...

    @property
    def start_offset(self) -> int: ...

    @property
    def last_epoch(self) -> int:
        """The epoch of the last record; that of the snapshot if no record follows it; 0 if there is neither."""

    def compare(self, offset: int, last_epoch: int) -> tuple[EpochEnd | None, EpochEnd | None]:
        """Compare this log with a follower's, which ends at `offset` with a record of `last_epoch`.

        Return (diverging epoch, None) if the follower must truncate, (None, snapshot) if it must load that snapshot, or
        (None, None) if its log is a prefix of this one. An `EpochEnd` is a leader epoch and the offset after its last record.
        """

    def truncation_offset(self, end: EpochEnd) -> int:
        """Return the offset to which this log must be truncated, given the diverging epoch and its end on the leader."""


@dataclass(frozen=True, slots=True)
class Timing:
    """The quorum's timeouts in milliseconds, from Kafka's `controller.quorum.*` settings, and the size of a fetch."""

    election_timeout_ms: int = 1000
    fetch_timeout_ms: int = 2000
    retry_backoff_ms: int = 20
    fetch_wait_ms: int = 500
    fetch_bytes: int = 1 << 20
    election_backoff_max_ms: int = 1000

    @property
    def check_quorum_ms(self) -> int:
        """How long a leader may go without fetches from a majority before it resigns."""
        return self.fetch_timeout_ms * 3 // 2

    @property
    def begin_epoch_ms(self) -> int:
        """How long a voter may go without fetching before the leader sends it BeginEpoch again."""
        return self.fetch_timeout_ms // 2

    @property
    def idle_fetch_wait_ms(self) -> int:
        """The wait of an idle node's fetch. It stays below `begin_epoch_ms`.

        A response confirms the metadata as of when its fetch was sent, so two such waits must stay below `STALE_AFTER_MS`.
        """
        return self.fetch_wait_ms * 3 // 2
