"""The shell around the Raft core: the metadata log on disk, its fsyncs, the connections to the other voters, the timer.

Invariants: one persist is in flight, and changes made meanwhile share the next; effects that need it are performed after it.
Appends of one turn of the loop wake the followers once. Source: ``KafkaRaftClient``. Leaves out: requests of other nodes
(`requests`), notifications of listeners (`publication`).
"""

import errno
import logging
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Protocol

from tinykraft_wire.client.exchange import Outcome, RequestFailed
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.raft_records import LeaderChangeMessage, Voter
from tinykraft_wire.record.batch import BatchHeader, CorruptBatch
from tinykraft_wire.record.builder import ControlType, build_batch, build_control_batch
from tinykraft_wire.record.records import Record

from tinykraft.client import UNSECURED, LinkSecurity
from tinykraft.clock.port import Clock, Timer
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.log.failure import is_of_directory
from tinykraft.log.partition_log import PartitionLog
from tinykraft.log.properties import DirectoryError
from tinykraft.network.port import Network
from tinykraft.raft.core import RaftCore, RaftError
from tinykraft.raft.election_store import ElectionState, ElectionStore
from tinykraft.raft.freshness import Freshness
from tinykraft.raft.history import ADVICE, CommittedHistory
from tinykraft.raft.kraft_version import UnsupportedQuorum, check_batches, check_file
from tinykraft.raft.messages import (
    NOT_TOLD,
    AnyResponse,
    Append,
    Effect,
    EndEpoch,
    Fetch,
    FetchResponse,
    LoadSnapshot,
    LogChange,
    OpenEpoch,
    Reply,
    Request,
    Send,
    Truncate,
)
from tinykraft.raft.misfits import Misfits
from tinykraft.raft.peers import Peers
from tinykraft.raft.publication import Done, MetadataListener, NotReadable, Publication
from tinykraft.raft.quorum_log import QuorumLog
from tinykraft.raft.requests import Requests
from tinykraft.raft.roles import Role
from tinykraft.raft.settings import QuorumSettings
from tinykraft.raft.snapshot_transfer import Download
from tinykraft.raft.snapshots import SnapshotStore
from tinykraft.raft.snapshotting import Records, Snapshotting
from tinykraft.raft.wire import Wire
from tinykraft.storage.port import Buffer, Storage

log = logging.getLogger("tinykraft.raft")
# While the disk is full: when the election state is tried to be written again.
PERSIST_RETRY_MS = 1000
# What reading the log or a snapshot, or a listener that does not understand it, may end in.
UNREADABLE = (KafkaError, codec.MalformedMessage, LookupError, DirectoryError, OSError)
# Committed metadata that the disk fails to return is read again this often, with a pause before each, until the node gives up.
READ_RETRIES_MAX = 30
READ_RETRY_MS = 1000
# How long a stopping leader lets the others take its word that it goes.
FAREWELL_MS = 200


class World(Protocol):
    """The ports of a node."""

    @property
    def clock(self) -> Clock: ...

    @property
    def randomness(self) -> Randomness: ...

    @property
    def storage(self) -> Storage: ...

    @property
    def network(self) -> Network: ...


def _election_at_start(store: ElectionStore, quorum_log: QuorumLog, *, alone: bool) -> ElectionState:
    """The stored state. A voter that finds neither a state nor a log may have lost them with its disk (`empty_voter`)."""
    stored = store.read()
    is_empty = stored == ElectionState() and not quorum_log.end_offset
    return replace(stored, catching_up=True) if is_empty and not alone else stored


class RaftDriver(Requests):
    """See the module. `voters`: where the controller listener of each is."""

    def __init__(
        self,
        config: BrokerConfig,
        cluster_id: str,
        voters: Mapping[int, tuple[str, int]],
        partition: PartitionLog,
        store: ElectionStore,
        *,
        world: World,
        slices: Slices,
        on_peer_lost: Callable[[int], None] = lambda node_id: None,
        snapshot: Records | None = None,
        settings: QuorumSettings | None = None,
        security: LinkSecurity = UNSECURED,
        on_fatal: Callable[[str], None] | None = None,
    ) -> None:
        """`on_peer_lost` gets the id of a node whose connection ended; `snapshot` returns the records of the committed state.

        `on_fatal` gets the reason why this node must not follow the quorum. Without it, that is reported as a failure of the log.
        """
        settings = settings or QuorumSettings.of(config)
        quorum_log = QuorumLog(partition, SnapshotStore(world.storage, partition.directory))
        core = RaftCore(
            config.node_id,
            tuple(voters),
            _election_at_start(store, quorum_log, alone=len(voters) == 1),
            quorum_log,
            randomness=world.randomness,
            timing=settings.timing,
            committed=quorum_log.newest.end_offset,
        )
        wire = Wire(cluster_id, config.node_id, voters, settings.listener_name)
        peers = Peers(config.node_id, voters, world.network, world.clock, on_peer_lost, security=security)
        super().__init__(
            core, wire, quorum_log, peers, clock=world.clock, settings=settings, addresses=voters, on_observed=self.pump
        )
        self.log = partition
        self._store = store
        self._storage = world.storage
        self._on_fatal = on_fatal or (lambda reason: partition.fail(OSError(errno.EIO, reason)))
        self._history = CommittedHistory(world.storage, quorum_log)
        self._freshness = Freshness()
        # Reads of committed metadata that failed in a row, and when the next is due.
        self._failed_reads = self._next_read_ms = 0
        self._publication = Publication(config.node_id, self.quorum_log)
        self._snapshotting = Snapshotting(
            self.settings, slices, self.quorum_log, self._publication, snapshot, on_failure=partition.fail
        )
        self._durable_epoch = self.core.epoch
        self._held: list[Effect] = []
        self._unsaved: ElectionState | None = None
        self._persisting = False
        self._pumping = self._again = False
        self._grown = False
        self._misfits = Misfits(config.node_id, self.addresses)
        # The current download; one that started before the last request to the leader is stale.
        self._download_wanted: object = None
        self._timer: Timer | None = None
        self._timer_at_ms = -1
        self._stopped = False

    # What the node and its controller see.

    def register(self, listener: MetadataListener) -> None:
        """Before `start`."""
        self._publication.register(listener)

    @property
    def epoch(self) -> int:
        return self.core.epoch

    @property
    def leader_id(self) -> int:
        """-1 when it is not known."""
        return self.core.leader_id

    @property
    def is_leader(self) -> bool:
        return self.core.role is Role.LEADER

    @property
    def high_watermark(self) -> int:
        return self.core.high_watermark

    @property
    def voters(self) -> tuple[int, ...]:
        return self.core.voters

    def is_up_to_date(self, for_ms: int = 0) -> bool:
        """Whether the listeners have all committed metadata, and have had it without interruption for that long (`freshness`)."""
        return not self.core.peers or self._freshness.has_lasted(for_ms, self.now)

    def start(self) -> None:
        """Load the newest snapshot and take part. DirectoryError when the snapshot is damaged."""
        snapshot = self.quorum_log.snapshots.latest
        if snapshot is not None:
            self._publication.load(snapshot)
        self.core.start(self.now)
        self.pump()

    def append(self, values: Sequence[bytes], done: Done) -> int:
        """Append records as one batch; returns its last offset. `done` is called at the commit, or with NOT_CONTROLLER.

        KafkaError, with nothing appended, when this node does not lead, too much is pending, or the disk refuses. After a refusal
        by the disk the node resigns if there are other voters: they may have room for the records that the cluster needs.
        """
        if not self.is_leader or self._stopped:
            raise KafkaError(ErrorCode.NOT_CONTROLLER)
        if self._publication.is_full:
            raise KafkaError(ErrorCode.REQUEST_TIMED_OUT, "too many metadata changes are waiting for the disk")
        now = self.clock.wall_ms()
        batch = build_batch([Record(0, now, None, value) for value in values])
        try:
            info = self.log.append_own(batch, self.core.epoch, now)
        except KafkaError as error:
            if error.code is ErrorCode.KAFKA_STORAGE_ERROR:
                self._give_up_leading(str(error))
            raise
        self._publication.wait(info.last_offset, done)
        self._wake()
        return info.last_offset

    def _give_up_leading(self, why: str) -> None:
        """The disk of this node fails the quorum: let another one lead, unless there is none."""
        if len(self.core.voters) > 1:
            log.error("node %d resigns as the leader of the quorum: %s", self.core.node_id, why)
            self.clock.call_soon(self._resign)

    def _resign(self) -> None:
        if not self._stopped:
            self.core.resign(self.now)
            self.pump()

    def when_committed(self, done: Done) -> None:
        """Call `done` when everything appended so far is committed: the answer to a read of it."""
        if not self.is_leader:
            done(ErrorCode.NOT_CONTROLLER)
        elif self._publication.delivered >= self.log.log_end_offset:
            done(ErrorCode.NONE)
        else:
            self._publication.wait(self.log.log_end_offset - 1, done)

    def node_down(self, node_id: int) -> None:
        """That node does not open when one knocks: as a leader it is given up at once."""
        if not self._stopped:
            self.core.node_down(node_id, self.now)
            self.pump()

    def stop(self) -> None:
        """Resign, and notify the others; pending requests fail with NOT_CONTROLLER. The log does not change from now on."""
        if self._stopped:
            return
        self.core.resign(self.now)
        self._stopped = True
        self._snapshotting.stop()
        ready = self.core.take_ready()
        for effect in ready.at_once:
            if isinstance(effect, Reply) or (isinstance(effect, Send) and isinstance(effect.request, EndEpoch)):
                self._perform(effect)
        self._publication.refuse()
        if self._timer is not None:
            self._timer.cancel()
        self.clock.call_at(self.now + FAREWELL_MS, self.peers.close)

    # The loop.

    @property
    def now(self) -> int:
        return self.clock.monotonic_ms()

    def _wake(self) -> None:
        """The log has grown: see to it when this turn of the loop is over."""
        if not self._grown:
            self._grown = True
            self.clock.call_soon(self._on_grown)

    def _on_grown(self) -> None:
        self._grown = False
        if not self._stopped:
            self.core.observe_appended(self.now)
            self.pump()

    def pump(self) -> None:
        """Do what the core wants, until it wants nothing more for now."""
        self._again = True
        if self._pumping or self._stopped:
            return
        self._pumping = True
        try:
            # Listeners may give the core more to do.
            while self._again and not self._stopped:
                self._again = False
                self._drain()
                self._publish()
        finally:
            self._pumping = False
        if not self._stopped:
            self._persist()
            self._set_timer()
            if self.core.election.catching_up and self.core.role is not Role.FOLLOWER and self.core.other_logs.have_records:
                self._misfits.withholds_vote(self.core.other_logs.unknown, self.now)

    def _drain(self) -> None:
        while not (ready := self.core.take_ready()).empty:
            if ready.election is not None:
                self._unsaved = ready.election
            self._held += ready.after_persist
            for effect in ready.at_once:
                self._perform(effect)

    def _publish(self) -> None:
        if not self.is_leader:
            self._publication.refuse()
        if self.core.peers:
            self._history.advance(self.core.high_watermark)
        if self.now < self._next_read_ms:
            return
        try:
            self._publication.deliver(self.core.high_watermark)
            self._failed_reads = 0
        except UNREADABLE as error:
            self._cannot_deliver(error)
            return
        start = self.core.leader.epoch_start_offset if self.core.leader is not None else 0
        self._publication.announce(self.core.leader_id, self.core.epoch, start)
        if self.core.leader is not None and (followed_ms := self.core.leader.majority_fetched_ms()) is not None:
            self._confirm(self.core.told_high_watermark, followed_ms)
        self._publication.complete_delivered()
        self._snapshotting.consider()

    def _confirm(self, high_watermark: int, at_ms: int) -> None:
        """At that time the leader of the quorum had this high watermark."""
        if high_watermark != NOT_TOLD and self._publication.delivered >= high_watermark:
            self._freshness.confirm(self.core.epoch, at_ms)

    def _cannot_deliver(self, error: Exception) -> None:
        """Metadata that is damaged is the end at once. What the disk fails to read it may return later."""
        place = f"failed to read the metadata log from offset {self._publication.delivered}"
        self._failed_reads += 1
        if not isinstance(error, NotReadable) or self._failed_reads > READ_RETRIES_MAX:
            self._fail(OSError(errno.EIO, f"{place} ({error!r})"))
            return
        log.error("%s: %s", place, error)
        if self.is_leader:
            self._give_up_leading(str(error))
        self._next_read_ms = self.now + READ_RETRY_MS
        self.clock.call_at(self._next_read_ms, self.pump)

    def _fail(self, error: OSError) -> None:
        """The state can no longer be trusted: send and write nothing until the node has stopped."""
        self._stopped = True
        self._snapshotting.stop()
        self.log.fail(error)

    def _leave_quorum(self, reason: str) -> None:
        """Following the leader would damage this node's data: send and write nothing until the node has stopped."""
        self._stopped = True
        self._snapshotting.stop()
        log.critical("%s", reason)
        self._on_fatal(reason)

    def _set_timer(self) -> None:
        deadlines = [at for at in (self.core.next_deadline(), self._snapshotting.next_deadline()) if at is not None]
        due = min(deadlines, default=None)
        if self._timer is not None:
            if due == self._timer_at_ms:
                return
            self._timer.cancel()
            self._timer = None
        if due is not None:
            self._timer_at_ms = due
            self._timer = self.clock.call_at(due, self._on_timer)

    def _on_timer(self) -> None:
        self._timer = None
        if not self._stopped:
            self.core.on_deadline(self.now)
            self.pump()

    # Making things durable.

    def _persist(self) -> None:
        """Begin to make everything of this moment durable, unless that is under way or there is nothing to do."""
        if self._persisting or not (self._held or self._unsaved is not None or not self.quorum_log.is_durable):
            return
        self._persisting = True
        held, self._held = self._held, []
        election, self._unsaved = self._unsaved, None

        def saved(error: OSError | None) -> None:
            if self._stopped:
                return
            if error is not None:
                self._not_saved(error, held, election)
                return
            self._durable_epoch = self._durable_epoch if election is None else election.epoch
            if self.quorum_log.is_durable:
                self._persisted(held)
            else:
                self.log.flush_soon(flushed)

        def flushed(error: OSError | None) -> None:
            if self._stopped or (error is not None and is_of_directory(error)):
                return  # The log has told the node, and the node stops.
            if error is not None:
                self._not_saved(error, held, None)
            else:
                self._persisted(held)

        if election is None:
            saved(None)
        else:
            self._store.write_soon(election, saved)

    def _persisted(self, held: list[Effect]) -> None:
        self._persisting = False
        self.core.persisted(self._durable_epoch, self.log.persisted_end_offset, self.now)
        for effect in held:
            self._perform(effect)
        self.pump()

    def _not_saved(self, error: OSError, held: list[Effect], election: ElectionState | None) -> None:
        """A voter answers nothing that is not durable. A disk may have room later, a process descriptors; all else is the end."""
        if is_of_directory(error):
            self._fail(error)
            return
        log.error("failed to write the votes and metadata of this node to disk, will retry: %s", error)
        self._held = held + self._held
        self._unsaved = self._unsaved or election

        def again() -> None:
            self._persisting = False
            if not self._stopped:
                self._persist()

        self.clock.call_at(self.now + PERSIST_RETRY_MS, again)

    # Doing.

    def _perform(self, effect: Effect) -> None:
        if isinstance(effect, Send):
            self._send(effect.peer, effect.request)
        elif isinstance(effect, OpenEpoch):
            self._open_epoch(effect)
        else:
            self._reply(effect)

    def _reply(self, effect: Reply) -> None:
        """Answer a request, a Fetch with records. A leader whose disk fails to read them lets another one lead."""
        records: Sequence[Buffer] = ()
        if effect.read_from >= 0:
            try:
                records = self.log.read(effect.read_from, effect.max_bytes, self.log.log_end_offset)
            except KafkaError as error:
                self.refuse(effect.token, error.code)
                self._give_up_leading(str(error))
                return
        self.reply(effect.token, effect.answer, records)

    def _open_epoch(self, effect: OpenEpoch) -> None:
        """The first record of an epoch names its leader. Without it nothing of the epoch can be committed: resign."""
        message = LeaderChangeMessage(
            leader_id=self.core.node_id,
            voters=[Voter(voter_id=voter) for voter in self.core.voters],
            granting_voters=[Voter(voter_id=voter) for voter in effect.granting_voters],
        )
        now = self.clock.wall_ms()
        batch = build_control_batch(ControlType.LEADER_CHANGE, b"".join(codec.encode(message, 0)), now)
        log.info("node %d became the leader of the quorum in epoch %d", self.core.node_id, effect.epoch)
        try:
            self.log.append_own(batch, effect.epoch, now)
        except KafkaError as error:
            log.error("failed to start epoch %d: %s", effect.epoch, error)
            self.core.resign(self.now)
        else:
            self._wake()

    def _send(self, peer: int, request: Request) -> None:
        """The first fetch from a leader waits until that leader's log has been compared with this one."""
        sent_ms = self.now
        if isinstance(request, Fetch) and peer == self.core.leader_id and (probing := self._history.probe_before(request)):
            probe, own = probing
            self._ask(peer, probe, partial(self._probed, peer, request, own))
        else:
            self._ask(peer, request, lambda response: self._on_response(peer, request, response, sent_ms))

    def _ask(self, peer: int, request: Request, then: Callable[[AnyResponse | None], None]) -> None:
        def done(outcome: Outcome) -> None:
            if self._stopped:
                return
            try:
                then(self._respond_in(peer, outcome))
            except RaftError as error:
                self._leave_quorum(f"{error}. {ADVICE}")
            except UnsupportedQuorum as error:
                self._leave_quorum(str(error))

        self.peers.ask(peer, self.wire.request(peer, request), self.settings.request_timeout_ms, done)

    def _respond_in(self, peer: int, outcome: Outcome) -> AnyResponse | None:
        if isinstance(outcome, RequestFailed):
            return None
        try:
            response = self.wire.response_of(outcome)
        except KafkaError as error:
            self._misfits.observe_response(peer, error.code)
            return None
        self._misfits.observe_response(peer, response.error)
        if response.error is ErrorCode.INCONSISTENT_VOTER_SET:
            # Its epoch and its leader are those of another quorum, so they neither replace nor contradict this node's.
            return None
        if response.epoch == self.core.epoch:
            leads = self.core.role in (Role.LEADER, Role.RESIGNED)
            self._misfits.told_of_leader(peer, response.leader_id, leads=leads, now_ms=self.now)
        return response

    def _probed(self, peer: int, fetch: Fetch, own: BatchHeader, response: AnyResponse | None) -> None:
        """Send the fetch that has waited. The core takes a probe that failed for a failure of that fetch."""
        if not isinstance(response, FetchResponse) or response.error is not ErrorCode.NONE:
            self._on_response(peer, fetch, response, self.now)
            return
        try:
            self._history.check_probe(peer, fetch.epoch, own, response)
        except CorruptBatch:
            self._on_response(peer, fetch, None, self.now)
        else:
            self._send(peer, fetch)

    def _on_response(self, peer: int, request: Request, response: AnyResponse | None, sent_ms: int) -> None:
        change = self.core.observe_response(peer, request, response, self.now)
        if change is not None:
            self._history.check_change(peer, change)
            self._change_log(change)
        self.pump()
        if isinstance(response, FetchResponse) and (peer, response.epoch) == (self.core.leader_id, self.core.epoch):
            # The response may have been under way for long, so it proves only how things stood when the request was sent.
            self._confirm(response.high_watermark, sent_ms)

    def _change_log(self, change: LogChange) -> None:
        """Apply the leader's response to this follower's log. An earlier download becomes stale."""
        self._download_wanted = None
        if isinstance(change, LoadSnapshot):
            self._download(change)
            return
        refused = False
        try:
            if isinstance(change, Truncate):
                log.info("truncating the metadata log from offset %d to %d", self.log.log_end_offset, change.offset)
                self.quorum_log.truncate_to(change.offset)
            elif isinstance(change, Append):
                check_batches(change.records, f"the quorum that node {self.core.leader_id} leads")
                self.log.append_as_follower(change.records, contiguous=True)
        except KafkaError as error:
            log.error("failed to apply the leader's response to the metadata log: %s", error)
            refused = True
        self.core.log_changed(self.now, refused=refused)

    def _download(self, load: LoadSnapshot) -> None:
        core = self.core
        wanted = self._download_wanted = object()

        def is_wanted() -> bool:
            current = self._download_wanted is wanted
            return current and not self._stopped and core.role is Role.FOLLOWER and core.epoch == load.epoch and core.busy

        def progressed() -> None:
            core.observe_snapshot_progress(self.now)
            self._set_timer()

        def done(error: OSError | None, whole: bool) -> None:
            if error is not None and is_of_directory(error):
                self._fail(error)
                return
            if whole:
                try:
                    path = self.quorum_log.snapshots.path(load.snapshot)
                    check_file(self._storage, path, f"the quorum that node {load.leader_id} leads", header_only=True)
                    self.quorum_log.begin_behind(load.snapshot)
                    self._publication.load(load.snapshot)
                except UnsupportedQuorum as unsupported:
                    self.quorum_log.snapshots.remove(load.snapshot)
                    self._leave_quorum(str(unsupported))
                    return
                except UNREADABLE as unreadable:
                    self._fail(OSError(errno.EIO, f"the snapshot from node {load.leader_id} is unusable ({unreadable!r})"))
                    return
                core.snapshot_loaded(load.snapshot.end_offset)
            core.log_changed(self.now, refused=not whole)
            self.pump()

        Download(
            load,
            quorum_log=self.quorum_log,
            peers=self.peers,
            wire=self.wire,
            timeout_ms=self.settings.request_timeout_ms,
            is_wanted=is_wanted,
            on_progress=progressed,
            done=done,
        ).start()
