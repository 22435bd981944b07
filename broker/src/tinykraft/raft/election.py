"""Counts the votes of one Raft election, or of the pre-votes (a trial poll) before it. In Kafka this is ``EpochElection``."""

from collections.abc import Container


class Tally:
    def __init__(self, voters: tuple[int, ...]) -> None:
        self._voters = voters
        self._votes: dict[int, bool] = {}

    @property
    def majority(self) -> int:
        return len(self._voters) // 2 + 1

    def record(self, voter: int, *, granted: bool) -> None:
        """Record a voter's response. A rejection can later become a grant, but a grant is never withdrawn."""
        if voter in self._voters:
            self._votes[voter] = granted or self._votes.get(voter, False)

    def has_responded(self, voter: int) -> bool:
        return voter in self._votes

    def granted_by(self, voter: int) -> bool:
        return self._votes.get(voter, False)

    @property
    def granting(self) -> tuple[int, ...]:
        return tuple(sorted(voter for voter, granted in self._votes.items() if granted))

    @property
    def won(self) -> bool:
        return len(self.granting) >= self.majority

    def lost(self, silent: Container[int] = ()) -> bool:
        """Return whether a majority has become impossible. `silent` voters are presumed dead, so no vote is expected of them."""
        open_voters = [voter for voter in self._voters if voter not in self._votes and voter not in silent]
        return len(self.granting) + len(open_voters) < self.majority
