"""Which candidates a voter may elect while it has not caught up after starting on an empty directory.

Raft's majority is safe because one of its voters has every committed record and refuses candidates that lack it. A voter whose
disk was replaced has forgotten what it acknowledged, and it cannot tell that from being new. So until it has copied the committed
log from a leader, it also compares a candidate with the logs of the other voters, which it learns from their requests for votes.
Apache Kafka's static quorum has no such rule (docs/adr/0070).
"""

from tinykraft.raft.messages import EpochEnd

EMPTY_LOG = EpochEnd(0, 0)


class OtherLogs:
    """Where the logs of the other voters end, as far as they have said since this process started."""

    def __init__(self, peers: tuple[int, ...]) -> None:
        self._peers = peers
        self._ends: dict[int, EpochEnd] = {}

    def observe(self, peer: int, end: EpochEnd) -> None:
        self._ends[peer] = end

    @property
    def unknown(self) -> list[int]:
        """The voters that have not said where their logs end."""
        return [peer for peer in self._peers if peer not in self._ends]

    @property
    def have_records(self) -> bool:
        return any(end != EMPTY_LOG for end in self._ends.values())

    def allow(self, candidate: EpochEnd) -> bool:
        """Whether a candidate whose log ends there may be elected.

        It may if no voter has a better log. A new cluster need not wait for all voters: there every known log is empty.
        """
        if self.unknown:
            return candidate == EMPTY_LOG and not self.have_records
        return all(candidate >= end for end in self._ends.values())
