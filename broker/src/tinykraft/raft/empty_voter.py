"""Restricts whom a voter may elect after it has started on an empty directory, until it has caught up.

Raft is safe because every majority includes a voter that has all committed records and rejects candidates that lack them. A voter
whose disk was replaced has forgotten what it acknowledged, and cannot tell that from being a new voter. So until it has copied
the committed log from a leader, it also compares a candidate with the logs of the other voters, which it learns from their Vote
requests. Apache Kafka's static quorum has no such rule (docs/adr/0087).
"""

from tinykraft.raft.messages import EpochEnd

EMPTY_LOG = EpochEnd(0, 0)  # An `EpochEnd` is (last epoch, end offset). The greater tuple is the more complete log.


class OtherLogs:
    """The last epoch and end offset of each other voter's log, from the Vote requests received since this process started."""

    def __init__(self, peers: tuple[int, ...]) -> None:
        self._peers = peers
        self._ends: dict[int, EpochEnd] = {}

    def observe(self, peer: int, end: EpochEnd) -> None:
        self._ends[peer] = end

    @property
    def unknown(self) -> list[int]:
        return [peer for peer in self._peers if peer not in self._ends]

    @property
    def have_records(self) -> bool:
        return any(end != EMPTY_LOG for end in self._ends.values())

    def allow(self, candidate: EpochEnd) -> bool:
        """Return whether a candidate whose log ends at `candidate` may be elected.

        It may if every voter's log is known and none is better. A new cluster, where all known logs are empty, need not wait.
        """
        if self.unknown:
            return candidate == EMPTY_LOG and not self.have_records
        return all(candidate >= end for end in self._ends.values())
