"""Simulates requests of transactional producers that arrive late, as duplicates or for the first time, after their timeout.

Version 2 of the transaction protocol must withstand all of them. The older one keeps its epoch from one transaction to the next,
so it mistakes a late EndTxn or TxnOffsetCommit for part of the current transaction, in Apache Kafka as well (KIP-890). Those two
are therefore delivered late only after the epoch has changed.
"""

from collections import deque
from collections.abc import Sequence
from typing import NamedTuple

from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.end_txn import EndTxnRequest
from tinykraft_wire.protocol.messages.produce import ProduceResponse
from tinykraft_wire.protocol.messages.txn_offset_commit import TxnOffsetCommitRequest

from simulation.script import Client, Script  # a Script is a generator; `yield` waits like `await`
from simulation.transactions.history import History, Identity  # the record of all transactions; a producer's id and epoch
from simulation.world import Simulation

RETAINED_MAX = 16  # how many requests are kept per transactional id: those of its last two or three transactions
OWN_EPOCHS_SINCE = 5  # from this version of EndTxn and TxnOffsetCommit on, each transaction has its own producer epoch


class Sent(NamedTuple):
    """A request, and the broker that it was meant for."""

    request: Request
    version: int
    host: str

    @property
    def fits_any_transaction(self) -> bool:
        """Whether the broker cannot tell which transaction of its epoch the request belongs to."""
        return isinstance(self.request, EndTxnRequest | TxnOffsetCommitRequest) and self.version < OWN_EPOCHS_SINCE


class LateRequests(Client):
    """Keeps the producers' recent requests, and delivers them late on a connection of its own."""

    def __init__(self, simulation: Simulation, history: History, brokers: str | Sequence[str]) -> None:
        super().__init__(simulation, "late", brokers)
        self._history = history
        self.kept: dict[str, deque[Sent]] = {}  # by transactional id
        self.under_way = 0  # the number of late requests in flight

    def keep(self, transactional_id: str, sent: Sent) -> None:
        self.kept.setdefault(transactional_id, deque(maxlen=RETAINED_MAX)).append(sent)

    def deliver_any(self, transactional_id: str) -> None:
        allowed = [sent for sent in self.kept.get(transactional_id, ()) if self._is_withstood(sent)]
        if allowed:
            self.deliver(self.rng.choice(allowed))

    def _is_withstood(self, sent: Sent) -> bool:  # whether the protocol must tolerate this request if it arrives now
        request = sent.request
        if not sent.fits_any_transaction:
            return True
        assert isinstance(request, EndTxnRequest | TxnOffsetCommitRequest)
        return self._history.is_fenced(Identity(request.producer_id, request.producer_epoch))  # a newer epoch exists

    def deliver(self, sent: Sent) -> None:
        """Send a kept request now. Its response is only counted."""
        what = f"late {type(sent.request).__name__.removesuffix('Request')}"

        def send() -> Script:
            outcome = yield self.send_request(sent.request, version_max=sent.version, host=sent.host)
            self.under_way -= 1
            if not isinstance(outcome, Exception):
                self._history.event_counts[what] += 1  # for the run's statistics
                response = outcome.responses[0].partition_responses[0] if isinstance(outcome, ProduceResponse) else outcome
                self._history.event_counts[f"{what} refused"] += bool(getattr(response, "error_code", 0))

        self.note(f"{what} to {sent.host}")
        self.under_way += 1
        self.spawn(send())
