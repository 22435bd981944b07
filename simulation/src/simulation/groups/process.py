"""A member of a group as a process: it can die, stand still and lose responses, and it talks to its coordinator.

Left out is what the protocols do not withstand, with Apache Kafka either. A request that a member has given up never arrives: it
would report partitions as free that the member has got since. And a member ignores a coordinator that was replaced and does not
know it, which would confirm an assignment that is over.
"""

from collections import Counter
from collections.abc import Callable
from typing import Any

from tinykraft.metadata.topic_names import CONSUMER_OFFSETS
from tinykraft_wire.client.exchange import RequestFailed
from tinykraft_wire.client.retriable import RETRIABLE
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request

from simulation.oracle import broken
from simulation.script import CheckedClient, Script, Step

REQUEST_TIMEOUT_MS = 1500
STANDING_MS = 20
JOIN_EPOCH, LEAVE_EPOCH, STATIC_LEAVE_EPOCH = 0, -1, -2
REMOVED = frozenset({ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.FENCED_INSTANCE_ID})


class Process(CheckedClient):
    """A group member as a process that can die, pause and lose responses.

    A subclass sets `group` and `occurred`, which counts events.
    """

    group: str
    occurred: Counter[str]
    coordinator: str | None = None
    # It is to leave its group; it has ended; it does nothing for now.
    leaving = left = is_stalled = False
    # Whether it misbehaves by itself now and then, and the chance that a response does not reach it.
    is_unreliable = False
    loses = 0.0
    # Until when its coordinator cannot have removed it, whatever has happened since its last heartbeat.
    lease_ms = 0
    # Whether a heartbeat has had no response since the last one that succeeded.
    is_unsure = False

    @property
    def now_ms(self) -> int:
        return self.simulation.clock.now_ms

    def spawn(self, script: Script) -> None:
        super().spawn(self._while_alive(script))

    def _while_alive(self, script: Script) -> Script:
        outcome = None
        while True:
            while self.is_stalled and not self.left:
                yield self.sleep(STANDING_MS)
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

    def asked(self, request: Request, *, version_max: int | None = None, host: str | None = None, purpose: str = "") -> Step:
        step = super().asked(request, version_max=version_max, host=host, purpose=purpose)

        def start(resume: Callable[[Any], None]) -> None:
            def done(outcome: Any) -> None:
                if self.loses and self.rng.random() < self.loses:
                    self.occurred["response lost"] += 1
                    outcome = RequestFailed("the response is lost")
                if isinstance(outcome, RequestFailed) and host is not None:
                    self.simulation.wires.cut_connections(host, self.name)
                resume(outcome)

            step(done)

        return start

    def ask_coordinator(self, request: Request, version_max: int | None = None) -> Script:
        """The response, or None without one that counts."""
        host = self.coordinator = self.coordinator or (yield from self.coordinator_of(self.group))
        if host is None:
            return None
        coordinates = self.oracle.coordinates(host, CONSUMER_OFFSETS, self.group)
        outcome = yield self.asked(request, version_max=version_max, host=host)
        if coordinates and not isinstance(outcome, Exception):
            return outcome
        self.coordinator = None
        if self.host == host:
            self.ask_another()
        return None

    def must_join_again(self, code: ErrorCode) -> bool:
        """After a heartbeat that was refused. Raises InvariantBroken if the member has given no cause."""
        self.note(f"heartbeat: {code.name}")
        self.occurred[code.name] += 1
        if code in RETRIABLE:
            self.coordinator, self.is_unsure = None, True
            return False
        if code in REMOVED and self.now_ms < self.lease_ms:
            raise broken(f"{self.name} gets {code.name}, though its session lasts {self.lease_ms - self.now_ms} ms more")
        if code is ErrorCode.FENCED_MEMBER_EPOCH and not self.is_unsure:
            raise broken(f"{self.name} is fenced in the epoch that its last heartbeat has given it")
        if code not in REMOVED | {ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.UNRELEASED_INSTANCE_ID}:
            raise broken(f"{self.name}: a heartbeat ended in {code.name}")
        self.lease_ms = 0
        return True
