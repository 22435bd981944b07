"""A simulated member of a share group (KIP-932). Like Java's client, it sends heartbeats and has a session with each leader.

It uses version 1 like librdkafka, or version 2, in either acquire mode. An unreliable member also releases and rejects records,
keeps them beyond their locks, renews locks, forgets records, and closes its connection. It can never process certain "poison"
records. A "verdict" is the type of an acknowledgement, and a `Hold` is one delivery of a record.
"""

from collections.abc import Sequence

from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.messages.share_acknowledge import AcknowledgeType
from tinykraft_wire.protocol.messages.share_fetch import ShareAcquireMode
from tinykraft_wire.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest

from simulation.groups.deliveries import Hold
from simulation.groups.kinds import LOCK_MS, SESSION_MS
from simulation.groups.process import JOIN_EPOCH, LEAVE_EPOCH, POLL_INTERVAL_MS, Process
from simulation.groups.share_session import GROUP, JOBS, ShareContext, ShareSession
from simulation.oracle import InvariantBroken
from simulation.script import RETRY_MS, Script  # a Script is a generator; `yield` waits like `await`

WORK_MS = (1, 60)  # the range of the time that processing a fetch takes
IDLE_MS = 150
# An unreliable member draws a behaviour for each fetch and a verdict for each record. Every 13th record always fails.
# "dawdles" may outlast the locks, "forgets" never acknowledges some records, and "puts off" may leave some for a later fetch.
# "hangs up" drops the connection, and "closes" ends the session properly.
HABITS = (*("works",) * 6, "renews", "renews", "dawdles", "forgets", "puts off", "hangs up", "closes")
VERDICTS = (*(AcknowledgeType.ACCEPT,) * 5, AcknowledgeType.RELEASE, AcknowledgeType.RELEASE, AcknowledgeType.REJECT)
POISON_EVERY = 13


class ShareConsumer(Process):  # `Process` is a simulated client that can die, stall and lose responses
    """A member of a share group. `assigned` lists the indexes of its partitions."""

    def __init__(self, context: ShareContext, name: str, version: int) -> None:
        super().__init__(context.team.simulation, context.team.oracle, name, context.team.brokers)
        self.group, self.event_counts = GROUP, context.event_counts
        self.member_id = f"{name}-id"
        self.epoch = JOIN_EPOCH
        self.assigned: list[int] = []
        self.version = version
        self.mode = self.rng.choice(list(ShareAcquireMode)) if self.version > 1 else ShareAcquireMode.BATCH_OPTIMIZED
        # Fault scripts set these to make the member keep its records, renew their locks, or give all records the same verdict.
        self.withholds_acks = self.renews = False
        self.verdict: AcknowledgeType | None = None
        self.sessions: dict[str, ShareSession] = {}
        self._context = context
        self.spawn(self._run())
        for host in self.brokers:
            self.spawn(self._fetch_from(host))

    @property
    def held(self) -> list[Hold]:
        return [hold for session in self.sessions.values() for hold in session.held.values()]

    def _run(self) -> Script:
        while not self.leaving or self.sessions:
            yield self.sleep((yield from self._send_heartbeat()))
        yield from self.ask_coordinator(
            ShareGroupHeartbeatRequest(group_id=GROUP, member_id=self.member_id, member_epoch=LEAVE_EPOCH)
        )
        self.end("has left")

    def _send_heartbeat(self) -> Script:
        """Send one heartbeat, and return the milliseconds until the next."""
        request = ShareGroupHeartbeatRequest(group_id=GROUP, member_id=self.member_id, member_epoch=self.epoch)
        if self.has_failed_heartbeat or self.epoch == JOIN_EPOCH:
            request.subscribed_topic_names = [JOBS]
        sent_ms = self.now_ms
        response = yield from self.ask_coordinator(request)
        if response is None:
            self.has_failed_heartbeat = True
        elif not response.error_code:
            if response.member_epoch < max(self.epoch, 1):  # a member's epoch is positive, and never decreases
                raise InvariantBroken(f"{self.name}: after epoch {self.epoch} it is given {response.member_epoch}")
            self.epoch, self.lease_ms, self.has_failed_heartbeat = response.member_epoch, sent_ms + SESSION_MS, False
            if response.assignment is not None:
                self.assigned = sorted(index for topic in response.assignment.topic_partitions for index in topic.partitions)
                self.note(f"epoch {self.epoch}: partitions {self.assigned}")
            return response.heartbeat_interval_ms
        elif self.must_join_again(error_of(response.error_code)):
            self.epoch, self.assigned = JOIN_EPOCH, []
        return self.rng.randint(*RETRY_MS)

    def _fetch_from(self, host: str) -> Script:
        while not self.leaving:
            if not (yield from self._led_by(host)):
                yield self.sleep(IDLE_MS)
                continue
            session = self.sessions[host] = ShareSession(
                self, self._context, host, member_id=self.member_id, version=self.version, mode=self.mode
            )
            while session.is_open:
                yield from self._poll(session, host)
            del self.sessions[host]
            yield self.sleep(*RETRY_MS)

    def _poll(self, session: ShareSession, host: str) -> Script:
        indexes = yield from self._led_by(host)
        if self.leaving or not indexes:
            yield from session.close()
        elif (yield from session.fetch(indexes)):
            yield from self._work(session)

    def _led_by(self, host: str) -> Script:  # returns the assigned partitions that this broker leads
        indexes = []
        for index in self.assigned:
            leader = yield from self.leader_of(self._context.topic_id, index)
            if leader is not None and leader.host == host:
                indexes.append(index)
        return indexes

    def _work(self, session: ShareSession) -> Script:  # processes and acknowledges the fetched records, in one of the HABITS
        behaviour = self.rng.choice(HABITS) if self.is_unreliable else "works"
        yield self.sleep(*WORK_MS)
        yield from self._withhold_acks(session)
        if behaviour == "hangs up":
            session.hang_up()
            return
        if behaviour == "renews" and self.version > 1:
            yield self.sleep(LOCK_MS // 3)
            yield from session.renew()
        if behaviour in ("renews", "dawdles"):
            yield self.sleep(LOCK_MS // 2, LOCK_MS * 5 // 4)
        # Unless the member simply works, about a third of the records get no verdict yet.
        self._choose_verdicts(session, [hold for hold in session.held.values() if behaviour == "works" or self.rng.randrange(3)])
        if behaviour == "forgets":
            session.forget_the_rest()
        self._context.on_delicate()  # lets a waiting broker fault hit the acknowledgement
        if behaviour == "closes":
            yield from session.close()
        elif self.rng.randrange(2):
            yield from session.acknowledge()
        # Decide on the remaining records now, for the next fetch to carry: this method runs again only if new records arrive.
        if behaviour != "puts off" or self.rng.randrange(2):
            self._choose_verdicts(session, list(session.held.values()))

    def _withhold_acks(self, session: ShareSession) -> Script:
        renewed_ms = self.now_ms
        while self.withholds_acks:
            yield self.sleep(POLL_INTERVAL_MS)
            if self.renews and session.is_open and self.now_ms > renewed_ms + LOCK_MS // 4:
                renewed_ms = self.now_ms
                yield from session.renew()

    def _choose_verdicts(self, session: ShareSession, holds: Sequence[Hold]) -> None:
        for hold in holds:
            verdict = self.verdict or AcknowledgeType.ACCEPT
            if hold.written_ms is None:  # the offset has no record
                verdict = AcknowledgeType.GAP
            elif self.is_unreliable:
                verdict = AcknowledgeType.RELEASE if hold.offset % POISON_EVERY == 1 else self.rng.choice(VERDICTS)
            session.verdicts.setdefault(hold, verdict)
