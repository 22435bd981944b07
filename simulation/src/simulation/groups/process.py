"""The base of simulated group members: a client process that can die, stall and lose responses, and talks to its coordinator.

Two failures are deliberately not simulated, because the protocols do not withstand them in Apache Kafka either:
- a timed-out request that arrives later, and reports partitions as free that the member has been assigned since
- a response from a coordinator that was replaced without knowing it, which would confirm an outdated assignment
"""

from collections import Counter
from collections.abc import Callable
from typing import Any

from tinykraft.metadata.topic_names import CONSUMER_OFFSETS
from tinykraft_wire.client.exchange import RequestFailed
from tinykraft_wire.client.retriable import RETRIABLE
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request

from simulation.oracle import InvariantBroken
from simulation.script import CheckedClient, Script, Step  # a Script is a generator; `yield` waits like `await`

REQUEST_TIMEOUT_MS = 1500
POLL_INTERVAL_MS = 20  # how often a stalled or waiting member checks whether it may continue
JOIN_EPOCH, LEAVE_EPOCH, STATIC_LEAVE_EPOCH = 0, -1, -2  # the member epochs with which a heartbeat joins or leaves
MEMBER_REMOVED_ERRORS = frozenset({ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.FENCED_INSTANCE_ID})


class Process(CheckedClient):
    """A group member's process. A subclass sets `group` and `event_counts`."""

    group: str
    event_counts: Counter[str]
    coordinator: str | None = None
    # Whether it was asked to leave its group, has ended, or is stalled.
    leaving = left = is_stalled = False
    # An unreliable member misbehaves at random.
    is_unreliable = False
    response_loss_rate = 0.0
    # Until this time the coordinator cannot have removed it, whatever has happened since its last heartbeat.
    lease_ms = 0
    # The next heartbeat that succeeds resets this.
    has_failed_heartbeat = False

    @property
    def now_ms(self) -> int:
        return self.simulation.clock.now_ms

    def spawn(self, script: Script) -> None:
        super().spawn(self._while_alive(script))

    def _while_alive(self, script: Script) -> Script:
        """Run the script, but pause it during a stall, and drop it when the process ends."""
        outcome = None
        while True:
            while self.is_stalled and not self.left:
                yield self.sleep(POLL_INTERVAL_MS)
            if self.left:
                return
            try:
                step = script.send(outcome)
            except StopIteration:
                return
            outcome = yield step

    def end(self, why: str = "dies") -> None:
        """End the process, whatever it is doing."""
        if not self.left:
            self.left = True
            self.note(why)
            self.close()

    def send_request(
        self, request: Request, *, version_max: int | None = None, host: str | None = None, purpose: str = ""
    ) -> Step:
        """Return a step that sends a request, and may lose the response. After a failure the connection is cut."""
        step = super().send_request(request, version_max=version_max, host=host, purpose=purpose)

        def start(resume: Callable[[Any], None]) -> None:
            def done(outcome: Any) -> None:
                if self.response_loss_rate and self.rng.random() < self.response_loss_rate:
                    self.event_counts["response lost"] += 1
                    outcome = RequestFailed("the response is lost")
                if isinstance(outcome, RequestFailed) and host is not None:
                    self.simulation.wires.cut_connections(host, self.name)
                resume(outcome)

            step(done)

        return start

    def ask_coordinator(self, request: Request, version_max: int | None = None) -> Script:
        """Send a request to the coordinator. Returns the response, or None if it failed or came from a replaced coordinator."""
        host = self.coordinator = self.coordinator or (yield from self.coordinator_of(self.group))
        if host is None:
            return None
        is_coordinator = self.oracle.coordinates(host, CONSUMER_OFFSETS, self.group)  # by the committed metadata
        outcome = yield self.send_request(request, version_max=version_max, host=host)
        if is_coordinator and not isinstance(outcome, Exception):
            return outcome
        self.coordinator = None
        if self.host == host:
            self.ask_another()
        return None

    def must_join_again(self, code: ErrorCode) -> bool:
        """Return whether a heartbeat's error requires rejoining. Raises InvariantBroken if the error is unjustified."""
        self.note(f"heartbeat: {code.name}")
        self.event_counts[code.name] += 1
        if code in RETRIABLE:
            self.coordinator, self.has_failed_heartbeat = None, True
            return False
        if code in MEMBER_REMOVED_ERRORS and self.now_ms < self.lease_ms:
            raise InvariantBroken(f"{self.name} gets {code.name}, though its session lasts {self.lease_ms - self.now_ms} ms more")
        if code is ErrorCode.FENCED_MEMBER_EPOCH and not self.has_failed_heartbeat:
            raise InvariantBroken(f"{self.name} is fenced in the epoch that its last heartbeat has given it")
        if code not in MEMBER_REMOVED_ERRORS | {ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.UNRELEASED_INSTANCE_ID}:
            raise InvariantBroken(f"{self.name}: a heartbeat ended in {code.name}")
        self.lease_ms = 0
        return True
