"""One broker: creates its parts, connects them, and starts and stops them in order.

Start: the directory and its identity, the listeners (bound, not serving), the quorum, the controller, this broker's
registration, the partitions, the groups; then it serves. Stop: the reverse, ending with the clean-shutdown marker.
`World` is its only access to the outside world. A failed log directory stops the node (`on_fatal`).
"""

import logging
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from tinykraft_wire.protocol.messages.broker_registration import BrokerRegistrationRequest

from tinykraft.client import PEER_CONNECT_MS, ClientConnection
from tinykraft.clock.port import Clock
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.slices import Slices, WorkPool
from tinykraft.config import BrokerConfig
from tinykraft.controller.manager import ControllerManager
from tinykraft.group.manager import GroupManager
from tinykraft.log.cleaner import LogCleaner
from tinykraft.log.decoding import DECODING_REQUESTS_MAX
from tinykraft.log.failure import LogDirFailure
from tinykraft.log.log_manager import LogManager
from tinykraft.log.properties import DirectoryError, MetaProperties
from tinykraft.metadata.image import MetadataImage
from tinykraft.metadata.publisher import MetadataPublisher
from tinykraft.metadata.snapshot import image_batches
from tinykraft.metadata.topic_names import CLUSTER_METADATA, CONSUMER_OFFSETS, INTERNAL, SHARE_GROUP_STATE
from tinykraft.network.port import Network
from tinykraft.node.bootstrap import read_bootstrap, read_first_users
from tinykraft.node.controller_channel import ControllerChannel
from tinykraft.node.coordinator_log import NodeCoordinatorLog, offsets_topic, transaction_topic
from tinykraft.node.disk_watch import DiskWatch
from tinykraft.node.failure_detector import FailureDetector
from tinykraft.node.identity import identify
from tinykraft.node.internal_logs import InternalLogs
from tinykraft.node.last_location import check_location
from tinykraft.node.lifecycle import Lifecycle, Phase
from tinykraft.node.metadata_log import METADATA_TOPIC_ID, MetadataLogConfig
from tinykraft.node.registration import ControllerRegistration, controller_registration_request, registration_request
from tinykraft.node.security import NodeSecurity
from tinykraft.node.static_quorum import check_static_quorum
from tinykraft.node.upkeep import Upkeep
from tinykraft.peers import Peers
from tinykraft.raft.driver import RaftDriver
from tinykraft.raft.election_store import ElectionStateError, ElectionStore
from tinykraft.replication.fetcher import FetchLimits, ReplicaFetcher
from tinykraft.replication.local_partitions import dynamic_broker_settings
from tinykraft.replication.log_ends import has_lost_a_leader, log_ends
from tinykraft.replication.manager import ReplicaManager
from tinykraft.server.acceptor import Acceptor
from tinykraft.server.api_table import BROKER, CONTROLLER
from tinykraft.server.fetch_sessions import FetchSessions
from tinykraft.server.local import run_locally
from tinykraft.server.producer_ids import ProducerIds
from tinykraft.server.services import BrokerServices, Intercept
from tinykraft.server.verifier import Verifier
from tinykraft.storage.port import Storage
from tinykraft.transaction.coordinator import TransactionCoordinator
from tinykraft.transaction.ports import Node

if TYPE_CHECKING:
    from tinykraft.share.persister import StatePersister

log = logging.getLogger("tinykraft.node")
# What `Broker.start` raises when something hinders it.
START_ERRORS = (OSError, DirectoryError, ElectionStateError)
# How long a stopping node lets its clients take their last responses.
STOP_GRACE_MS = 500
# How long it waits for the controller to move its leaders away, and a new controller for brokers to come by themselves.
LEAVE_TIMEOUT_MS = 3_000
UNHEARD_MS = 250
STOP_POLL_MS = 10


@dataclass(frozen=True)
class World:
    """The outside of a node: the real one, or its simulated implementation."""

    clock: Clock
    randomness: Randomness
    storage: Storage
    network: Network
    # A test's hand on the requests that arrive.
    intercept: Intercept | None = None


@dataclass
class Broker:
    """One node: it creates and connects its parts, and starts and stops them in order."""

    config: BrokerConfig
    world: World
    on_fatal: Callable[[str], None]
    cluster_id: str | None = None
    services: BrokerServices = field(init=False)
    acceptor: Acceptor = field(init=False)
    driver: RaftDriver = field(init=False)

    def __post_init__(self) -> None:
        self._slices = Slices(self.world.clock)
        self.logs = LogManager(
            self.world.storage, self.world.clock, self.config.log_directory, self._log_directory_failed, slices=self._slices
        )
        self.disk_watch = DiskWatch(self.world.storage, self.world.clock, self.config.log_directory, self.logs.fail)
        self.metadata = MetadataPublisher()
        # Its authorizer is the first subscriber of the metadata: the others may answer requests that have waited.
        self.security = NodeSecurity(self.config, self._slices, self.world.storage, self.world.randomness, self.metadata)
        self.authorizer = self.security.authorizer
        self.peers = Peers(
            self.config,
            self.world.network,
            self.world.clock,
            self.metadata,
            lambda request, on_done: run_locally(request, on_done, self.services),
            security=self.security.to_brokers,
        )
        self.metadata.subscribe(self.peers.follow)
        self._on_ready: Callable[[], None] = lambda: None
        self._incarnation_id = self.world.randomness.uuid4()
        self._is_preloading = False
        self._begun = False
        self._served = False
        self._stopping = False

    # Starting.

    def start(self, on_ready: Callable[[], None]) -> None:
        """Begin to start; `on_ready` is called when clients are served. Raises OSError or DirectoryError if it cannot start."""
        self._on_ready = on_ready
        config = self.config
        self.logs.claim()
        alone = len(config.voters) <= 1
        meta = identify(self.logs, self.world.storage, self.cluster_id, config.node_id, self.world.randomness, alone=alone)
        self.cluster_id = meta.cluster_id
        check_static_quorum(config, self.world.storage)
        check_location(config, self.world.storage)
        self.logs.open()
        self.disk_watch.start()
        self._make_quorum(meta.cluster_id)
        self._make_registration(meta)
        self._make_services(meta)
        self.acceptor.listen()
        self.acceptor.accept(CONTROLLER)
        self.driver.start()
        self.lifecycle.start()

    def _make_quorum(self, cluster_id: str) -> None:
        """The metadata log, its quorum, and this node's controller."""
        world, config = self.world, self.config
        partition = self.logs.get_or_create(CLUSTER_METADATA, 0, METADATA_TOPIC_ID, MetadataLogConfig.of(config))
        voters = {voter.node_id: (voter.host, voter.port) for voter in config.voters} or {config.node_id: ("", 0)}
        peers = {node_id: address for node_id, address in voters.items() if node_id != config.node_id}
        if peers and not partition.log_end_offset:
            # The first vote is written into this new directory before any fsync of the log has made the directory's name durable.
            world.storage.fsync_directory(config.log_directory)
        self.failure_detector = FailureDetector(world.network, world.clock, peers, self._node_down)
        self.driver = RaftDriver(
            config,
            cluster_id,
            voters,
            partition,
            ElectionStore(world.storage, partition.directory, tuple(voters)),
            world=world,
            slices=self._slices,
            on_peer_lost=self._peer_lost,
            snapshot=lambda: image_batches(self.metadata.image),
            security=self.security.to_controllers,
            on_fatal=self.on_fatal,
        )
        self.controller = ControllerManager(
            config,
            cluster_id,
            world.clock,
            world.randomness,
            self.driver,
            on_active=self._controller_active,
            first_levels=read_bootstrap(world.storage, config.log_directory),
            first_users=[*config.first_users, *read_first_users(world.storage, config.log_directory)],
            authorizer=self.authorizer,
        )
        self.channel = ControllerChannel(
            world.network,
            world.clock,
            peers,
            driver=self.driver,
            local=self.controller,
            client_id=f"broker-{config.node_id}",
            on_lost=self._peer_lost,
            security=self.security.to_controllers,
        )
        for listener in (self.metadata, self.controller, self):
            self.driver.register(listener)

    def _make_registration(self, meta: MetaProperties) -> None:
        """What makes this broker and this controller known to the active controller."""
        world, config = self.world, self.config
        self.lifecycle = Lifecycle(
            config.node_id,
            world.clock,
            self.channel,
            registration=lambda: self._registration(meta),
            heartbeat_interval_ms=config.broker_heartbeat_interval_ms,
            registration_timeout_ms=config.value("initial.broker.registration.timeout.ms"),
            metadata_offset=lambda: self.metadata.image.offset if self._begun else -1,
            on_registered=self._begin,
            on_unfenced=self._serve,
            log_ends=lambda: log_ends(self.services.replicas.partitions.values()),
            on_fatal=self.on_fatal,
        )
        self.controller_registration = ControllerRegistration(
            world.clock,
            self.channel,
            lambda: controller_registration_request(config, self._ports, self._incarnation_id),
        )

    def _make_services(self, meta: MetaProperties) -> None:
        """The server of this broker."""
        world, config = self.world, self.config
        replicas = ReplicaManager(
            config,
            world.clock,
            self.logs,
            self.channel,
            slices=self._slices,
            own_epoch=self._own_epoch,
            make_fetcher=self._make_fetcher,
        )
        offsets_log = NodeCoordinatorLog(offsets_topic(config), config.node_id, self.metadata, replicas, self.channel)
        groups = GroupManager(
            world.clock,
            self._slices,
            world.randomness,
            config,
            offsets_log,
            image=lambda: self.metadata.image,
            persister=lambda: self.services.persister,
        )
        followers = (replicas.apply, self._follow_coordinators, self._follow_brokers, self._follow_leaders, self._follow_settings)
        for follow in (*followers, self.controller_registration.follow):
            self.metadata.subscribe(follow)
        self.services = BrokerServices(
            config=config,
            cluster_id=meta.cluster_id,
            clock=world.clock,
            randomness=world.randomness,
            metadata=self.metadata,
            replicas=replicas,
            groups=groups,
            logs=self.logs,
            controller=self.channel,
            local_controller=self.controller,
            quorum=self.driver,
            producer_ids=ProducerIds(self.channel, config.node_id, self._own_epoch),
            fetch_sessions=FetchSessions(config.max_incremental_fetch_session_cache_slots, world.randomness),
            decoders=WorkPool(self._slices, DECODING_REQUESTS_MAX),
            on_peer_lost=self._peer_lost,
            in_doubt=self.failure_detector.in_doubt,
            authorizer=self.authorizer,
            check_stores=self.security.check_stores,
            intercept=world.intercept,
        )
        self.metadata.subscribe(self.services.lately_fenced.follow)
        self.services.peers, self.services.make_persister = self.peers, self._make_persister
        self._make_transactions(replicas)
        self.acceptor = Acceptor(
            config, world.clock, world.network, self.services, tls=self.security.tls, sasl=self.security.sasl
        )
        self._make_upkeep(replicas)

    def _make_transactions(self, replicas: ReplicaManager) -> None:
        """Their coordinator, and what asks the coordinators for this node's partitions."""
        clock, config, services = self.world.clock, self.config, self.services
        topic = NodeCoordinatorLog(transaction_topic(config), config.node_id, self.metadata, replicas, self.channel)
        node = Node(clock, lambda: self.metadata.image, self.peers.send, services.producer_ids.next_id)
        services.transactions = TransactionCoordinator(config, topic, self._slices, node)
        services.verifier = Verifier(config, clock, self.metadata, replicas, self.peers)

    def _make_persister(self) -> "StatePersister":
        from tinykraft.node.share_state import make_persister  # noqa: PLC0415 - most clusters have no share groups

        return make_persister(self.services)

    def _make_upkeep(self, replicas: ReplicaManager) -> None:
        def may_be_under_replicated(key: tuple[str, int]) -> bool:
            return replicas.is_under_replicated(key) or not self.driver.is_up_to_date()

        cleaner = LogCleaner(self.logs, self._slices, {CLUSTER_METADATA, *INTERNAL}, may_be_under_replicated)
        groups = self.services.groups.runtime
        internal = InternalLogs(
            self.config,
            self.logs,
            self._slices,
            replicas,
            lambda key: key[0] == CONSUMER_OFFSETS and groups.loads(key[1]),
            is_up_to_date=self.driver.is_up_to_date,
        )
        self.upkeep = Upkeep(self.config, self.world.clock, self.logs, replicas, cleaner, internal=internal)

    def _own_epoch(self) -> int:
        return self.lifecycle.epoch

    @property
    def _ports(self) -> dict[str, int]:
        return {name: listener.port for name, listener in self.acceptor.listeners.items()}

    def _registration(self, meta: MetaProperties) -> BrokerRegistrationRequest:
        return registration_request(self.config, self._ports, meta, self._incarnation_id, self.logs.previous_broker_epoch)

    def _make_fetcher(self, leader_id: int, host: str, port: int) -> ReplicaFetcher:
        world, config = self.world, self.config
        connection = ClientConnection(
            world.network,
            world.clock,
            host,
            port,
            f"broker-{config.node_id}-fetcher",
            on_lost=lambda reason: self._peer_lost(leader_id),
            connect_ms=PEER_CONNECT_MS,
            reuse_buffer=True,
            security=self.security.to_brokers,
        )
        limits = FetchLimits(
            config.replica_fetch_max_bytes,
            config.replica_fetch_response_max_bytes,
            config.replica_fetch_min_bytes,
            config.replica_fetch_wait_max_ms,
            config.replica_fetch_backoff_ms,
        )
        return ReplicaFetcher(config.node_id, leader_id, connection, world.clock, limits, own_epoch=self._own_epoch)

    # Following the quorum.

    def handle_commit(self, values: Sequence[bytes], last_offset: int) -> None:
        if not self._begun:
            self._begin()

    def handle_snapshot(self, batches: Iterable[Sequence[bytes]], last_offset: int, last_epoch: int) -> None:
        if not self._begun:
            self._begin()

    def handle_leader_change(self, leader_id: int, epoch: int) -> None:
        """Whatever was asked of the controller before is asked again."""
        self.channel.follow(leader_id)
        self.lifecycle.hurry()

    def _begin(self) -> None:
        """Everything up to this broker's own registration is in the image: follow it, and ask to be unfenced."""
        known = self.metadata.image.brokers.get(self.config.node_id)
        if self._begun or self.lifecycle.epoch < 0 or known is None or known.epoch != self.lifecycle.epoch:
            return
        if not self._is_preloading:
            self._is_preloading = True
            self._slices.add(self._open_logs())

    def _open_logs(self) -> Iterator[None]:
        """The broker stays fenced while its logs are recovered, and the node goes on voting and serving its metrics."""
        steps = self.services.replicas.preload(self.metadata.image)
        while not self._stopping and next(steps, steps) is None:
            yield
        if self._stopping:
            return
        self._begun = True
        self.metadata.begin()
        self.lifecycle.hurry()

    def _serve(self) -> None:
        """The controller lets this broker serve: clients may come."""
        if self._served or self._stopping:
            return
        self._served = True
        self.services.groups.start()
        self.services.replicas.start()
        self.upkeep.start()
        self.acceptor.accept(BROKER)
        self._on_ready()

    def _follow_coordinators(self, before: MetadataImage, after: MetadataImage) -> None:
        """Coordinate the partitions of internal topics that this node leads; forget the offsets of deleted topics."""
        groups = self.services.groups
        # Before any election: a shard that is loaded now may already have offsets of a new topic with the same name.
        if deleted := [name for name, topic in before.topics.items() if topic.topic_id not in after.names_by_id]:
            groups.forget_topic(*deleted)
        groups.runtime.follow(before, after, may_lead=not self._stopping)
        self.services.transactions.follow(before, after, may_lead=not self._stopping)
        if SHARE_GROUP_STATE in after.topics or SHARE_GROUP_STATE in before.topics:
            self.services.persister.coordinator.follow(before, after, may_lead=not self._stopping)

    def _follow_leaders(self, before: MetadataImage, after: MetadataImage) -> None:
        if has_lost_a_leader(before, after):
            self.lifecycle.report()

    def _follow_settings(self, before: MetadataImage, after: MetadataImage) -> None:
        """Settings changed at run time; the partitions follow the defaults of topics by themselves."""
        dynamic = dynamic_broker_settings(after, self.config.node_id)
        if dynamic != dynamic_broker_settings(before, self.config.node_id):
            changed = self.config.changed_by(dynamic)
            self.upkeep.reconfigure(changed)
            self.acceptor.reconfigure(changed)
            self.services.verifier.reconfigure(changed)

    # Nodes that are gone.

    def _follow_brokers(self, before: MetadataImage, after: MetadataImage) -> None:
        """An unfenced broker is alive; heartbeats hurry while another broker shuts down, since it waits for all to catch up."""
        if after.brokers is before.brokers:
            return
        for node_id, known in after.brokers.items():
            if not known.fenced and known is not before.brokers.get(node_id):
                endpoint = known.endpoint(self.config.inter_broker_listener_name)
                if endpoint is not None and node_id not in self.driver.voters:
                    self.failure_detector.add(node_id, endpoint.host, endpoint.port)
                self.failure_detector.heard(node_id)
                if known.in_controlled_shutdown and node_id != self.config.node_id:
                    self.lifecycle.hurry()

    def _controller_active(self) -> None:
        """Probe brokers that this node has just found dead, and those that send no heartbeat.

        The first are not fenced unseen: it may have been this node that was cut off.
        """
        clock = self.world.clock
        since_ms = clock.monotonic_ms()
        for node_id in self.failure_detector.recently_closed() if self._may_fence_early else ():
            self.failure_detector.confirm(node_id)

        def probe() -> None:
            if self.controller.active:
                for node_id in self.controller.unheard_brokers(since_ms):
                    self.failure_detector.suspect(node_id)

        clock.call_at(since_ms + UNHEARD_MS, probe)

    def _peer_lost(self, node_id: int) -> None:
        """A connection with a node has ended."""
        self.controller.doubt(node_id)
        self.failure_detector.suspect(node_id)

    def _node_down(self, node_id: int) -> None:
        self.driver.node_down(node_id)
        if not self._may_fence_early or not self.controller.active:
            return
        if node_id not in self.failure_detector.silent or self._reaches_a_majority:
            self.controller.node_down(node_id)
        else:
            # The fence could not be committed now, but after the network has healed.
            self.world.clock.call_at(self.world.clock.monotonic_ms() + UNHEARD_MS, lambda: self.failure_detector.confirm(node_id))

    @property
    def _reaches_a_majority(self) -> bool:
        """If not, it may be this node that is cut off."""
        voters = self.driver.voters
        return 2 * sum(not self.failure_detector.in_doubt(one) or self.controller.is_heard(one) for one in voters) > len(voters)

    @property
    def _may_fence_early(self) -> bool:
        """Until a restarted node has registered, ISRs count it as a complete replica, which it may not be.

        A broker that left them before would not become an eligible leader replica, though it may be the only one that has
        all records (docs/adr/0010).
        """
        return self.lifecycle.phase is not Phase.REGISTERING

    def _log_directory_failed(self, failure: LogDirFailure) -> None:
        log.critical("%s", failure)
        self.on_fatal(str(failure))

    # Stopping.

    def stop(self, on_stopped: Callable[[], None]) -> None:
        """Controlled shutdown: the controller moves the leaders, then everything stops and closes cleanly."""
        if self._stopping:
            return
        self._stopping = True
        leave = self.config.value("controlled.shutdown.enable")
        self.lifecycle.leave(LEAVE_TIMEOUT_MS if leave else 0, lambda: self._close(on_stopped))

    def _close(self, on_stopped: Callable[[], None]) -> None:
        self.peers.stop()
        self.upkeep.stop()
        self.controller_registration.stop()
        self.services.groups.close()
        self.services.transactions.close()
        if persister := self.services.persister_in_use:
            persister.close()
        if share_partitions := self.services.share_partitions_in_use:
            share_partitions.close()
        self.services.replicas.stop()
        self.acceptor.stop_listening()
        self.controller.stop()
        self.driver.stop()
        self.acceptor.close_all()
        self._finish_when_quiet(on_stopped, self.world.clock.monotonic_ms() + STOP_GRACE_MS)

    def _finish_when_quiet(self, on_stopped: Callable[[], None], deadline_ms: int) -> None:
        now = self.world.clock.monotonic_ms()
        if self.acceptor.connections and now < deadline_ms:
            self.world.clock.call_at(now + STOP_POLL_MS, lambda: self._finish_when_quiet(on_stopped, deadline_ms))
            return
        self.channel.stop()
        self.failure_detector.stop()
        self.disk_watch.stop()
        # Before the partitions are opened nothing is known of them: their logs are as the previous incarnation left them, clean
        # or not.
        if self._begun:
            self.services.replicas.checkpoint_high_watermarks()
        epoch = self.lifecycle.epoch if self.lifecycle.epoch >= 0 else self.logs.previous_broker_epoch
        self.logs.close(clean=self._begun or self.logs.clean, broker_epoch=epoch)
        self.world.storage.close()
        on_stopped()

    def abandon(self, reason: str) -> None:
        """End at once, after a failure at any time: clients are cut off, and nothing more is written or promised."""
        self._stopping = True
        self.peers.stop()
        self.disk_watch.stop()
        if hasattr(self, "channel"):
            self.controller.stop()
            self.driver.stop()
        if hasattr(self, "upkeep"):
            self.upkeep.stop()
            self.controller_registration.stop()
            if persister := self.services.persister_in_use:
                persister.close()
        if hasattr(self, "acceptor"):
            self.acceptor.stop_listening()
            for connection in list(self.acceptor.connections):
                connection.abort(reason)
        self.logs.release()
        self.world.storage.close(finish=False)

    @property
    def bootstrap_servers(self) -> str:
        """Where clients connect, in Kafka's spelling."""
        names = [endpoint.name for endpoint in self.config.broker_listeners]
        advertised = self.metadata.image.brokers[self.config.node_id]
        return ",".join(f"{one.host}:{one.port}" for one in advertised.endpoints if one.name in names)
