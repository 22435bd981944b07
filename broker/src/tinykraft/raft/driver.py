"""Connects the Raft core to the outside: the metadata log on disk, fsyncs, the connections to the voters, and a timer.

After every event, `pump` performs the effects that `core.RaftCore` asks for and delivers newly committed records. At most one
write to disk is in flight, and changes made meanwhile share the next one (group commit). Effects that depend on a write are held
until it is durable. All appends of one turn of the event loop wake the followers once.

An effect is a message to send or a record to append. Static voters come from the settings; dynamic voters are recorded in the
log, each with the id of its log directory (KIP-853). `format` is the command that prepares a new log directory. This is the I/O
half of Kafka's ``KafkaRaftClient``. `requests` receives the requests of other nodes, and `publication` notifies the listeners.
`voter_history` reads the voters from the log, and `voter_changes` and `membership` change them.
"""

import errno
import logging
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Protocol
from uuid import UUID

from tinykraft_wire.client.exchange import Outcome, RequestFailed
from tinykraft_wire.protocol import codec, message
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.raft_records import LeaderChangeMessage, Voter
from tinykraft_wire.record.batch import BatchHeader, CorruptBatch
from tinykraft_wire.record.builder import build_batch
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
from tinykraft.raft.endpoints import AddressBook, own_endpoints
from tinykraft.raft.freshness import Freshness
from tinykraft.raft.history import ADVICE, CommittedHistory
from tinykraft.raft.kraft_version import UnsupportedQuorum, check_batches, check_file, quorum_records
from tinykraft.raft.membership import Membership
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
from tinykraft.raft.second_cluster import SecondCluster
from tinykraft.raft.settings import QuorumSettings
from tinykraft.raft.snapshot_transfer import Download
from tinykraft.raft.snapshots import SnapshotStore, control_batch
from tinykraft.raft.snapshotting import Records, Snapshotting
from tinykraft.raft.voter_changes import VoterChanges
from tinykraft.raft.voter_history import VoterHistory
from tinykraft.raft.voter_set import NO_DIRECTORY, VoterSet
from tinykraft.raft.wire import Wire
from tinykraft.storage.port import Buffer, Storage

log = logging.getLogger("tinykraft.raft")
# The backoff before a failed write of the election state or the log is retried, as on a full disk.
PERSIST_RETRY_MS = 1000
# What can be raised by reading the log or a snapshot, or by a listener that cannot decode a record.
UNREADABLE = (KafkaError, codec.MalformedMessage, LookupError, DirectoryError, OSError)
# A failed read of committed metadata is retried this many times, with this backoff, before the node stops.
READ_RETRIES_MAX = 30
READ_RETRY_MS = 1000
# How long a stopping node keeps its connections open, so that its EndEpoch requests can arrive.
FAREWELL_MS = 200


class World(Protocol):
    @property
    def clock(self) -> Clock: ...

    @property
    def randomness(self) -> Randomness: ...

    @property
    def storage(self) -> Storage: ...

    @property
    def network(self) -> Network: ...


def _election_at_start(store: ElectionStore, quorum_log: QuorumLog, *, has_other_voters: bool) -> ElectionState:
    """Read the stored election state. A voter with neither a state nor a log may have lost its disk (see `empty_voter`)."""
    stored = store.read()
    is_empty = stored == ElectionState() and not quorum_log.end_offset
    return replace(stored, catching_up=True) if is_empty and has_other_voters else stored


class RaftDriver(Requests):
    """This node's replica of the metadata quorum.

    `voters` maps each static voter's id to its controller listener's host and port. They apply unless the log records voters.
    `on_peer_lost` gets the id of a node whose connection ended, and `on_address` the id, host and port of another voter or leader
    whenever they are new. `snapshot` returns the records of the committed state. `on_fatal` gets the reason why this node must
    leave the quorum; by default that is reported as a failure of the log.
    """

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
        directory_id: UUID = NO_DIRECTORY,
        on_address: Callable[[int, str, int], None] = lambda node_id, host, port: None,
    ) -> None:
        settings, clock = settings or QuorumSettings.of(config), world.clock
        quorum_log = QuorumLog(partition, SnapshotStore(world.storage, partition.directory))
        self._voters = VoterHistory(quorum_log, VoterSet.static(voters, settings.listener_name))
        first = self._voters.latest
        self.address_book = AddressBook(config, first, settings.listener_name, self._address_changed)
        addresses = self.address_book.addresses
        core = RaftCore(
            config.node_id,
            first.ids,
            _election_at_start(
                store, quorum_log, has_other_voters=first.has(config.node_id, directory_id) and len(first.ids) > 1
            ),
            quorum_log,
            randomness=world.randomness,
            timing=settings.timing,
            committed=quorum_log.newest.end_offset,
            directory_id=directory_id,
            bootstrap_ids=tuple(self.address_book.bootstrap),
            is_controller=config.is_controller,
        )
        wire = Wire(cluster_id, config.node_id, addresses, settings.listener_name, directory_id)
        peers = Peers(config.node_id, addresses, world.network, clock, on_peer_lost, security=security)
        super().__init__(
            core, wire, quorum_log, peers, clock=clock, settings=settings, addresses=addresses, on_observed=self.pump
        )
        self.voter_changes = VoterChanges(core, cluster_id, peers, clock=clock, settings=settings, append=self._append_control)
        self._membership = Membership(core, wire, peers, self.voter_changes, clock=clock, settings=settings)
        self._config = config
        self._on_address = on_address
        self.log = partition
        self._store = store
        self._storage = world.storage
        self._on_fatal = on_fatal or (lambda reason: partition.fail(OSError(errno.EIO, reason)))
        self._publication = Publication(config.node_id, quorum_log)
        self._snapshotting = Snapshotting(
            settings, slices, quorum_log, self._publication, snapshot, on_failure=partition.fail, voters=self._voters
        )
        self._init_state()
        self._adopt_voters()

    def _init_state(self) -> None:
        self.is_idle: Callable[[], bool] = lambda: False  # The fetches of an idle node wait longer.
        self._history = CommittedHistory(self._storage, self.quorum_log)  # Detects a leader that contradicts our commits.
        self._freshness = Freshness()  # For how long this node's metadata has been up to date.
        # The bound port of each listener, and the host under which this node was last a voter.
        self._ports: Mapping[str, int] = {}
        self._known_as = ""
        # The number of consecutive failed reads of committed metadata, and when to retry.
        self._failed_reads = self._next_read_ms = 0
        self._durable_epoch = self.core.epoch
        self._held: list[Effect] = []  # Effects that wait for the next write to be durable.
        self._unsaved: ElectionState | None = None  # The election state that must still be written.
        self._persisting = False
        self._pumping = self._again = False  # Whether `pump` is running, and whether it needs another round.
        self._has_new_appends = False
        self._misfits = Misfits(self.core.node_id, self.addresses)  # Logs misconfigured peers.
        self._second_cluster = SecondCluster(self.core, self.settings.timing.check_quorum_ms, self._leave_quorum)
        # A token that identifies the current snapshot download. A download that holds another token is stale.
        self._download_wanted: object = None
        self._timer: Timer | None = None
        self._timer_at_ms = -1
        self._stopped = False

    # The interface for the node and its controller.

    def register(self, listener: MetadataListener) -> None:
        """Subscribe to committed records and leader changes. Call this before `start`."""
        self._publication.register(listener)

    @property
    def epoch(self) -> int:
        return self.core.epoch

    @property
    def leader_id(self) -> int:
        """The id of the quorum's leader, or -1 if it is not known."""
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

    @property
    def voter_set(self) -> VoterSet:
        """The latest voters, which may be uncommitted."""
        return self.core.voter_set

    def is_up_to_date(self, for_ms: int = 0) -> bool:
        """Return whether the listeners have had all committed metadata, without interruption, for `for_ms` (see `freshness`)."""
        return self.core.is_sole_voter or self._freshness.has_lasted(for_ms, self.now)

    def start(self, ports: Mapping[str, int] | None = None, *, may_be_reformatted: bool = False) -> None:
        """Load the newest snapshot and join the quorum. Raises DirectoryError if the snapshot is damaged.

        `ports` has the port to which each listener is bound. With `may_be_reformatted`, a sole voter with an empty log delays its
        election, so that a quorum in which it was a voter reaches and stops it before it has served anybody.
        """
        snapshot = self.quorum_log.snapshots.latest
        if snapshot is not None and snapshot.end_offset:
            self._publication.load(snapshot)
        elif snapshot is not None:
            # The snapshot of `format` holds nothing committed. It is only checked, since its voters must not get lost silently.
            list(self.quorum_log.snapshots.values(snapshot))
        if self.core.lacks_controller:
            log.warning(
                "node %d was a voter when it last ran, and counts as a voter that is down while process.roles lacks controller: "
                "add that role again, or run `tinykraft metadata-quorum remove-controller`",
                self.core.node_id,
            )
        self._ports = ports or {}
        self._find_own_endpoints()
        for peer in self.core.peers:
            self._address_changed(peer)
        is_founding = may_be_reformatted and self.core.is_sole_voter and not self.quorum_log.end_offset
        delay_ms = self.settings.timing.check_quorum_ms if is_founding else 0
        if is_founding:
            log.info("founding a new cluster in %d ms, unless a quorum knows node %d as its voter", delay_ms, self.core.node_id)
        self.core.start(self.now, delay_ms)
        self.pump()

    def append(self, values: Sequence[bytes], done: Done) -> int:
        """Append records as one batch and return its last offset. `done` is called at the commit, or with NOT_CONTROLLER.

        Raises KafkaError, with nothing appended, if this node does not lead, too many appends are pending, or the disk fails.
        After a disk error the node resigns if there are other voters, since they may have room for the records.
        """
        now = self.clock.wall_ms()
        return self._append_batch(build_batch([Record(0, now, None, value) for value in values]), done)

    def _append_batch(self, batch: Buffer, done: Done) -> int:
        if not self.is_leader or self._stopped:
            raise KafkaError(ErrorCode.NOT_CONTROLLER)
        if self._publication.is_full:
            raise KafkaError(ErrorCode.REQUEST_TIMED_OUT, "too many metadata changes are waiting for the disk")
        try:
            info = self.log.append_own(batch, self.core.epoch, self.clock.wall_ms())
        except KafkaError as error:
            if error.code is ErrorCode.KAFKA_STORAGE_ERROR:
                self._give_up_leading(str(error))
            raise
        self._publication.wait(info.last_offset, done)
        self._notify_core_soon()
        return info.last_offset

    def _give_up_leading(self, reason: str) -> None:
        """Resign after a disk error so that another voter can lead. A sole voter keeps leading."""
        if self.core.peers:
            log.error("node %d resigns as the leader of the quorum: %s", self.core.node_id, reason)
            self.clock.call_soon(self._resign)

    def _resign(self) -> None:
        if not self._stopped:
            self.core.resign(self.now)
            self.pump()

    def when_committed(self, done: Done) -> None:
        """Call `done` once everything appended so far is committed, so that a read never reveals uncommitted state."""
        if not self.is_leader:
            done(ErrorCode.NOT_CONTROLLER)
        elif self._publication.delivered >= self.log.log_end_offset:
            done(ErrorCode.NONE)
        else:
            self._publication.wait(self.log.log_end_offset - 1, done)

    def node_down(self, node_id: int) -> None:
        """Tell the core that the failure detector found a node dead, so that it does not wait for that node to time out."""
        if not self._stopped:
            self.core.node_down(node_id, self.now)
            self.pump()

    def stop(self) -> None:
        """Resign and notify the other voters. Pending appends fail with NOT_CONTROLLER, and the log no longer changes."""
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

    # The voters.

    def upgrade_kraft_version(self, *, validate_only: bool = False) -> None:
        """Make a static quorum dynamic; `when_committed` tells when that is done. Raises KafkaError if it is refused."""
        self.voter_changes.upgrade(self._membership.own, validate_only=validate_only)

    def _append_control(self, records: Sequence[message.Record], done: Done) -> None:
        batch = control_batch(records, self.clock.wall_ms(), self.log.log_end_offset, self.core.epoch)
        self._append_batch(batch, done)
        self._adopt_voters(batch)

    def _adopt_voters(self, appended: Buffer = b"") -> None:
        """Give the core the voters at the end of the log. This follows every change of the log that can affect them."""
        self._voters.follow_log(appended)
        self._voters.forget_before(self._publication.delivered)
        voters = self._voters.latest
        if voters is self.core.voter_set:
            return
        if voters.is_dynamic and str(voters) != str(self.core.voter_set):
            log.info("the voters of the quorum are %s", voters)
            if self._config.is_alone and set(voters.ids) - {self.core.node_id}:
                log.warning(
                    "the settings of node %d name none of the other voters, so it could not find them after losing its disk: "
                    "list them in controller.quorum.bootstrap.servers, and remove controller.quorum.voters",
                    self.core.node_id,
                )
        self.core.set_voters(voters, self._voters.latest_offset, self._voters.previous)
        self.address_book.set_voters(voters)
        self._find_own_endpoints()
        static = () if voters.is_dynamic else voters.ids
        if static != self._store.voters:
            self._store.voters = static
            self._unsaved = self.core.election

    def _find_own_endpoints(self) -> None:
        core, name = self.core, self.settings.listener_name
        if core.is_voter and (recorded := core.voter_set.voters[core.node_id].address(name)):
            self._known_as = recorded[0]
        endpoints = own_endpoints(self._config, self._ports, self._known_as)
        self._membership.own = replace(self._membership.own, endpoints=endpoints)
        if (address := self._membership.own.address(name)) is not None:
            self.address_book.set_own(core.node_id, address)

    def _address_changed(self, node_id: int) -> None:
        self.peers.disconnect(node_id)
        if node_id != self.core.node_id and node_id in self.addresses:
            self._on_address(node_id, *self.addresses[node_id])

    # Driving the core.

    @property
    def now(self) -> int:
        return self.clock.monotonic_ms()

    def _notify_core_soon(self) -> None:
        """Schedule one `_notify_core_of_appends` for all appends of this turn of the event loop."""
        if not self._has_new_appends:
            self._has_new_appends = True
            self.clock.call_soon(self._notify_core_of_appends)

    def _notify_core_of_appends(self) -> None:
        self._has_new_appends = False
        if not self._stopped:
            self.core.observe_appended(self.now)
            self.pump()

    def pump(self) -> None:
        """Perform the core's effects and deliver committed records until nothing is left. A nested call only adds a round."""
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
        """Give the listeners the committed records, then the leader, and only then complete the appends that waited for them."""
        if not self.is_leader:
            self._publication.refuse()
        if not self.core.is_sole_voter or self.core.role is Role.FOLLOWER:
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
        if self.is_leader:
            self._membership.consider(self.addresses)

    def _confirm(self, high_watermark: int, at_ms: int) -> None:
        """Mark the metadata as fresh at `at_ms` if the listeners have reached the high watermark that the leader had then."""
        if high_watermark != NOT_TOLD and self._publication.delivered >= high_watermark:
            self._freshness.confirm(self.core.epoch, at_ms)
            if self.core.role is Role.FOLLOWER and not self._stopped:
                self._membership.consider(self.addresses)

    def _cannot_deliver(self, error: Exception) -> None:
        """Handle a failure to deliver committed records. Damaged metadata stops the node at once; an I/O error is retried."""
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
        """Stop sending and writing, since the state can no longer be trusted, and report a log failure, which stops the node."""
        self._stopped = True
        self._snapshotting.stop()
        self.log.fail(error)

    def _leave_quorum(self, reason: str) -> None:
        """Stop sending and writing, since following the leader would damage this node's data, and report that as fatal."""
        if self._stopped:
            return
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
        """Write the election state, fsync the log, then perform the held effects. Does nothing while a write is in flight."""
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
                return  # The log has reported the failure, and the node is stopping.
            if error is not None:
                self._not_saved(error, held, None)
            else:
                self._persisted(held)

        if election is None:
            saved(None)
        else:
            with self.log.using_reserve():  # Disk space is set aside, so that this write succeeds on a full disk.
                self._store.write_soon(election, saved)

    def _persisted(self, held: list[Effect]) -> None:
        self._persisting = False
        self.core.persisted(self._durable_epoch, self.log.persisted_end_offset, self.now)
        for effect in held:
            self._perform(effect)
        self.pump()

    def _not_saved(self, error: OSError, held: list[Effect], election: ElectionState | None) -> None:
        """Keep the effects held and retry if the error may pass (no disk space, no file descriptors); otherwise stop the node."""
        if is_of_directory(error):  # The whole log directory has failed, not only this write.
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

    # Performing effects.

    def _perform(self, effect: Effect) -> None:
        if isinstance(effect, Send):
            self._send(effect.peer, effect.request)
        elif isinstance(effect, OpenEpoch):
            self._open_epoch(effect)
        else:
            self._reply(effect)

    def _reply(self, effect: Reply) -> None:
        """Send a response, with records for a Fetch. A leader that cannot read them resigns, unless it is the sole voter."""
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
        """Append the LeaderChange record that opens an epoch. Nothing can be committed without it, so resign if that fails."""
        change = LeaderChangeMessage(
            leader_id=self.core.node_id,
            voters=[Voter(voter_id=voter) for voter in self.core.voters],
            granting_voters=[Voter(voter_id=voter) for voter in effect.granting_voters],
        )
        now = self.clock.wall_ms()
        # The first leader of a dynamic quorum copies the voters of `format` into the log, where the other nodes find them.
        initial = () if self.log.log_end_offset else quorum_records(self.core.voter_set)
        batch = control_batch([change, *initial], now, self.log.log_end_offset, effect.epoch)
        log.info("node %d became the leader of the quorum in epoch %d", self.core.node_id, effect.epoch)
        try:
            self.log.append_own(batch, effect.epoch, now)
        except KafkaError as error:
            log.error("failed to start epoch %d: %s", effect.epoch, error)
            self.core.resign(self.now)
        else:
            self._adopt_voters(batch)
            self._notify_core_soon()

    def _send(self, peer: int, request: Request) -> None:
        """Send a request. The first fetch from a leader waits until `history` has compared that leader's log with ours."""
        sent_ms = self.now
        if isinstance(request, Fetch) and peer == self.core.leader_id and (probing := self._history.probe_before(request)):
            probe, own = probing
            self._ask(peer, probe, partial(self._probed, peer, request, own))
        else:
            self._ask(peer, request, lambda response: self._on_response(peer, request, response, sent_ms))

    def _ask(self, peer: int, request: Request, then: Callable[[AnyResponse | None], None]) -> None:
        """Send a request and pass its response, or None, to `then`. A response that contradicts our history stops the node."""

        def done(outcome: Outcome) -> None:
            if self._stopped:
                return
            try:
                then(self._parse_response(peer, outcome))
            except RaftError as error:
                self._leave_quorum(f"{error}. {ADVICE}")
            except UnsupportedQuorum as error:
                self._leave_quorum(str(error))

        timeout_ms = self.settings.request_timeout_ms
        if isinstance(request, Fetch) and request.max_wait_ms and self.is_idle():
            wait_ms = self.settings.timing.idle_fetch_wait_ms
            timeout_ms += wait_ms - request.max_wait_ms  # The response keeps the time that it has after the usual wait.
            request = replace(request, max_wait_ms=wait_ms)
        self.peers.ask(peer, self.wire.request(peer, request), timeout_ms, done)

    def _parse_response(self, peer: int, outcome: Outcome) -> AnyResponse | None:
        """Convert a peer's response for the core. Return None if the request failed or the peer is misconfigured."""
        if isinstance(outcome, RequestFailed):
            return None
        try:
            response = self.wire.response_of(outcome)
        except KafkaError as error:
            self._misfits.observe_response(peer, error.code, is_dynamic=self.voter_set.is_dynamic)
            return None
        self._misfits.observe_response(peer, response.error, is_dynamic=self.voter_set.is_dynamic)
        if response.error in (ErrorCode.INCONSISTENT_VOTER_SET, ErrorCode.INVALID_VOTER_KEY):
            # The response's epoch and leader may belong to another quorum, so they neither replace nor contradict this node's.
            return None
        if response.epoch >= self.core.epoch and self.core.may_follow(response.leader_id):
            self.address_book.set_leader(response.leader_id, self.wire.leader_address(outcome, response.leader_id))
        if response.epoch == self.core.epoch:
            leads = self.core.role in (Role.LEADER, Role.RESIGNED)
            self._misfits.told_of_leader(peer, response.leader_id, leads=leads, now_ms=self.now)
        return response

    def _probed(self, peer: int, fetch: Fetch, own: BatchHeader, response: AnyResponse | None) -> None:
        """Check the response to the history probe, then send the fetch that waited. A failed probe counts as a failed fetch."""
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
            # The response may have been delayed, so it only proves freshness as of the time when the request was sent.
            self._confirm(response.high_watermark, sent_ms)

    def _change_log(self, change: LogChange) -> None:
        """Apply the leader's response to this follower's log. An earlier download becomes stale."""
        self._download_wanted = None
        if isinstance(change, LoadSnapshot):
            self._download(change)
            return
        refused, end_offset = False, self.log.log_end_offset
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
        self._adopt_voters(change.records if isinstance(change, Append) and self.log.log_end_offset > end_offset else b"")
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
                    self.quorum_log.begin_behind(load.snapshot)  # Discard the log, and restart it at the snapshot's end.
                    self._voters.load()
                    self._adopt_voters()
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
