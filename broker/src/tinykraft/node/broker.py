"""Assembles one node of any role: creates its parts, connects them, and starts and stops them in order.

It starts the log directory and its identity, the listeners (bound, but not serving), the quorum, the controller, and then the
broker role (`broker_role`) if it has one. It stops them in reverse, and ends with the clean-shutdown marker. `World` is its only
access to the outside world. A failed log directory stops the node (`on_fatal`).
"""

import logging
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.messages.broker_registration import BrokerRegistrationRequest

from tinykraft.clock.port import Clock
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.slices import Slices, WorkPool
from tinykraft.config import BrokerConfig
from tinykraft.config.sources import BOOTSTRAP_SERVERS, VOTERS
from tinykraft.controller.manager import ControllerManager
from tinykraft.log.decoding import DECODING_REQUESTS_MAX
from tinykraft.log.failure import LogDirFailure
from tinykraft.log.file_names import partition_in_name
from tinykraft.log.log_manager import LogManager
from tinykraft.log.properties import DirectoryError, MetaProperties
from tinykraft.metadata.image import MetadataImage
from tinykraft.metadata.publisher import MetadataPublisher
from tinykraft.metadata.snapshot import image_batches
from tinykraft.metadata.topic_names import CLUSTER_METADATA
from tinykraft.network.port import Network
from tinykraft.node.bootstrap import read_bootstrap, read_first_users
from tinykraft.node.broker_role import BrokerRole
from tinykraft.node.controller_channel import ControllerChannel
from tinykraft.node.disk_watch import DiskWatch
from tinykraft.node.failover import Failover
from tinykraft.node.failure_detector import FailureDetector
from tinykraft.node.identity import identify
from tinykraft.node.ignored_settings import IgnoredSettings
from tinykraft.node.last_location import check_location
from tinykraft.node.lifecycle import Lifecycle, Phase
from tinykraft.node.metadata_log import METADATA_TOPIC_ID, MetadataLogConfig
from tinykraft.node.registration import ControllerRegistration, controller_registration_request, registration_request
from tinykraft.node.security import NodeSecurity
from tinykraft.node.voters import check_kraft_version, check_may_found, static_voters
from tinykraft.raft.driver import RaftDriver
from tinykraft.raft.election_store import ElectionStateError, ElectionStore
from tinykraft.replication.local_partitions import dynamic_broker_settings
from tinykraft.server.api_table import BROKER, CONTROLLER
from tinykraft.server.connections.acceptor import Acceptor
from tinykraft.server.services import BrokerServices, Intercept, NodeServices
from tinykraft.storage.port import Storage

log = logging.getLogger("tinykraft.node")
# The errors that `Broker.start` may raise.
START_ERRORS = (OSError, DirectoryError, ElectionStateError, KafkaError)
# How long a stopping node lets its clients take their last responses.
STOP_GRACE_MS = 500
# How long a stopping broker waits for the controller to move its partition leaderships to other brokers.
LEAVE_TIMEOUT_MS = 3_000
STOP_POLL_MS = 10
# How often a controller-only node that starts checks whether it has caught up with the quorum.
CATCH_UP_POLL_MS = 25
NO_QUORUM_WARNING_MS = 5_000


@dataclass(frozen=True)
class World:
    """A node's clock, randomness, disk and network, either real or simulated."""

    clock: Clock
    randomness: Randomness
    storage: Storage
    network: Network
    # A hook with which tests intercept incoming requests.
    intercept: Intercept | None = None


@dataclass
class Broker:
    """One node, with the roles of `process.roles`.

    Without the broker role, `broker_role` is None, and there are no `services`, `lifecycle`, `peers` or `upkeep`. Without the
    controller role, the node observes the quorum, and its `controller` never becomes active.
    """

    config: BrokerConfig
    world: World
    on_fatal: Callable[[str], None]
    cluster_id: str | None = None
    services: BrokerServices = field(init=False)
    acceptor: Acceptor = field(init=False)
    driver: RaftDriver = field(init=False)

    def __post_init__(self) -> None:
        self._slices = Slices(self.world.clock)  # Runs background work in short time slices on the event loop.
        self.logs = LogManager(
            self.world.storage, self.world.clock, self.config.log_directory, self._log_directory_failed, slices=self._slices
        )
        self.disk_watch = DiskWatch(self.world.storage, self.world.clock, self.config.log_directory, self.logs.fail)
        self.metadata = MetadataPublisher()
        # The authorizer must be the first subscriber of the metadata, because the others may answer requests that have waited.
        self.security = NodeSecurity(self.config, self._slices, self.world.storage, self.world.randomness, self.metadata)
        self.authorizer = self.security.authorizer
        self.broker_role: BrokerRole | None = None
        self._on_ready: Callable[[], None] = lambda: None
        self._incarnation_id = self.world.randomness.uuid4()
        self._stopping = False

    # Starting.

    def start(self, on_ready: Callable[[], None]) -> None:
        """Begin to start; `on_ready` is called when clients are served. Raises OSError or DirectoryError if it cannot start."""
        self._on_ready = on_ready
        config = self.config
        self.logs.claim()  # Create and lock the log directory, and read its identity.
        was_formatted = self.logs.meta is not None
        if not was_formatted:
            check_may_found(config, self.cluster_id)  # Refuse to create a new cluster by accident.
        meta = identify(
            self.logs, self.world.storage, self.cluster_id, config.node_id, self.world.randomness, alone=config.is_alone
        )
        self.cluster_id = meta.cluster_id
        check_kraft_version(config, self.world.storage)
        check_location(config, self.world.storage)  # Refuse a copy of a directory that would join its original's cluster.
        self.logs.open()
        self.logs.reserve.start()  # Set disk space aside for essential writes on a full disk.
        self.disk_watch.start()
        self._make_quorum(meta)
        self._make_controller(meta.cluster_id)
        self._make_server(meta)
        self.acceptor.listen()
        self.acceptor.accept(CONTROLLER)
        # The voters of a dynamic quorum are in the metadata log, not in the settings (KIP-853).
        is_dynamic = self.driver.voter_set.is_dynamic or (bool(config.quorum_bootstrap_servers) and not config.voters)
        self.driver.start(self._ports, may_be_reformatted=was_formatted and is_dynamic)
        if self.broker_role is not None:
            self.lifecycle.start()
        else:
            self.world.clock.call_soon(self._begin_without_broker)
        if config.joins_quorum or not config.is_controller:
            self.world.clock.call_at(self.world.clock.monotonic_ms() + NO_QUORUM_WARNING_MS, self._warn_without_quorum)

    def _make_quorum(self, meta: MetaProperties) -> None:
        world, config = self.world, self.config
        partition = self.logs.get_or_create(CLUSTER_METADATA, 0, METADATA_TOPIC_ID, MetadataLogConfig.of(config))
        voters = static_voters(config, world.storage)
        if list(voters) != [config.node_id] and not partition.log_end_offset:
            # Make the new metadata directory durable now: the first vote is stored in it before any fsync of the log does so.
            world.storage.fsync_directory(config.log_directory)
        self.failure_detector = FailureDetector(world.network, world.clock, {}, self._node_down)
        self.driver = RaftDriver(
            config,
            meta.cluster_id,
            voters,
            partition,
            ElectionStore(world.storage, partition.directory, tuple(voters)),
            world=world,
            slices=self._slices,
            on_peer_lost=self._peer_lost,
            snapshot=lambda: image_batches(self.metadata.image),
            security=self.security.to_controllers,
            on_fatal=self.on_fatal,
            directory_id=meta.directory_id,
            on_address=self.failure_detector.add,
        )
        self.driver.register(self.metadata)

    def _make_controller(self, cluster_id: str) -> None:
        """Create this node's controller, the channel to the active one, and the failover that reports dead nodes."""
        world, config = self.world, self.config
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
            self.driver.addresses,
            driver=self.driver,
            local=self.controller,
            client_id=f"broker-{config.node_id}",
            on_lost=self._peer_lost,
            security=self.security.to_controllers,
        )
        self._failover = Failover(
            config,
            world.clock,
            self.failure_detector,
            driver=self.driver,
            controller=self.controller,
            metadata=self.metadata,
            is_registering=lambda: config.is_broker and self.lifecycle.phase is Phase.REGISTERING,
        )
        self.controller_registration = ControllerRegistration(
            world.clock,
            self.channel,
            lambda: controller_registration_request(config, self._ports, self._incarnation_id),
        )
        if config.is_controller:
            self.driver.register(self.controller)
        self.driver.register(self)

    def _make_server(self, meta: MetaProperties) -> None:
        world, config = self.world, self.config
        services = NodeServices(
            config=config,
            cluster_id=meta.cluster_id,
            clock=world.clock,
            randomness=world.randomness,
            metadata=self.metadata,
            logs=self.logs,
            controller=self.channel,
            local_controller=self.controller,
            quorum=self.driver,
            decoders=WorkPool(self._slices, DECODING_REQUESTS_MAX),
            on_peer_lost=self._peer_lost,
            in_doubt=self._failover.in_doubt,
            is_cut_off=self._failover.is_cut_off,
            authorizer=self.authorizer,
            check_stores=self.security.check_stores,
            intercept=world.intercept,
        )
        if config.is_broker:
            role = self.broker_role = BrokerRole(
                services,
                world.network,
                self.security,
                directory_id=meta.directory_id,
                registration=lambda: self._registration(meta),
                suspect=self.failure_detector.suspect,
                on_serving=self._serve,
                on_fatal=self.on_fatal,
            )
            services = self.services = role.services
            self.lifecycle: Lifecycle = role.lifecycle
            self.peers, self.upkeep = role.peers, role.upkeep
        self.acceptor = Acceptor(config, world.clock, world.network, services, tls=self.security.tls, sasl=self.security.sasl)
        self.metadata.subscribe(self._failover.follow)
        self.metadata.subscribe(IgnoredSettings(self.config.node_id).follow)
        self.metadata.subscribe(self._follow_settings)
        if config.is_controller:
            self.metadata.subscribe(self.controller_registration.follow)

    @property
    def _ports(self) -> dict[str, int]:
        return {name: listener.port for name, listener in self.acceptor.listeners.items()}

    def _registration(self, meta: MetaProperties) -> BrokerRegistrationRequest:
        return registration_request(self.config, self._ports, meta, self._incarnation_id, self.logs.previous_broker_epoch)

    def _begin_without_broker(self) -> None:
        """Publish the metadata once it has caught up with the quorum: an earlier image may have ACLs that were since deleted."""
        if self._stopping:
            return
        follows = self.driver.leader_id not in (-1, self.config.node_id) and self.driver.is_up_to_date()
        if (self.controller.active or follows) and self.metadata.image.features:
            self.metadata.begin()
            self._on_ready()
        else:
            self.world.clock.call_at(self.world.clock.monotonic_ms() + CATCH_UP_POLL_MS, self._begin_without_broker)

    def _warn_without_quorum(self) -> None:
        if not self._stopping and self.driver.leader_id < 0:
            setting = VOTERS if self.config.voters else BOOTSTRAP_SERVERS
            log.warning(
                "waiting for an active controller at %s=%s; check that these are controller listeners, "
                "and that they run with the same cluster id and security settings",
                setting,
                self.config.given_text(setting),
            )

    def _serve(self) -> None:
        self.acceptor.accept(BROKER)
        self._on_ready()

    # The callbacks of the Raft driver (`raft.publication.MetadataListener`), and of the metadata.

    def handle_commit(self, values: Sequence[bytes], last_offset: int) -> None:
        if self.broker_role is not None:
            self.broker_role.begin_if_caught_up()

    def handle_snapshot(self, batches: Iterable[Sequence[bytes]], last_offset: int, last_epoch: int) -> None:
        if self.broker_role is not None:
            self.broker_role.begin_if_caught_up()

    def handle_leader_change(self, leader_id: int, epoch: int) -> None:
        """Switch to the new active controller, and retry the registration or heartbeat at once."""
        self.channel.follow(leader_id)
        if self.broker_role is not None:
            self.lifecycle.hurry()

    def _follow_settings(self, before: MetadataImage, after: MetadataImage) -> None:
        dynamic = dynamic_broker_settings(after, self.config.node_id)
        if dynamic != dynamic_broker_settings(before, self.config.node_id):
            changed = self.config.changed_by(dynamic)
            self.security.restrict(dynamic, has_other_nodes=not self.config.is_alone or len(after.brokers) > 1)
            self.acceptor.reconfigure(changed)
            if self.broker_role is not None:
                self.broker_role.reconfigure(changed)

    # Failures. These methods only forward, because `_failover` does not exist yet when the parts that call them are created.

    def _controller_active(self) -> None:
        self._failover.controller_active()

    def _peer_lost(self, node_id: int) -> None:
        self._failover.peer_lost(node_id)

    def _node_down(self, node_id: int) -> None:
        self._failover.node_down(node_id)

    def _log_directory_failed(self, failure: LogDirFailure) -> None:
        log.critical("%s", failure)
        self.on_fatal(str(failure))

    # Stopping.

    def stop(self, on_stopped: Callable[[], None]) -> None:
        """Controlled shutdown: the controller moves the leaders, then everything stops and closes cleanly."""
        if self._stopping:
            return
        self._stopping = True
        if self.broker_role is None:
            self._close(on_stopped)
            return
        leave = self.config.value("controlled.shutdown.enable")
        self.broker_role.leave(LEAVE_TIMEOUT_MS if leave else 0, lambda: self._close(on_stopped))

    def _close(self, on_stopped: Callable[[], None]) -> None:
        self.controller_registration.stop()
        if self.broker_role is not None:
            self.broker_role.close()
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
        self._failover.stop()
        self.disk_watch.stop()
        if self.broker_role is not None:
            self.broker_role.close_logs()
        else:
            # A directory that once belonged to a broker may hold partitions that still need recovery.
            names = self.world.storage.list_directory(self.config.log_directory)
            has_partitions = any(partition_in_name(name) not in (None, (CLUSTER_METADATA, 0)) for name in names)
            self.logs.close(clean=self.logs.clean or not has_partitions, broker_epoch=self.logs.previous_broker_epoch)
        self.world.storage.close()
        on_stopped()

    def abandon(self, reason: str) -> None:
        """Stop at once after a failure, even during the start: disconnect clients, and write or acknowledge nothing more."""
        self._stopping = True
        self.disk_watch.stop()
        if self.broker_role is not None:
            self.broker_role.abandon()
        if hasattr(self, "controller_registration"):
            self.controller_registration.stop()
            self.controller.stop()
            self.driver.stop()
        if hasattr(self, "acceptor"):
            self.acceptor.stop_listening()
            for connection in list(self.acceptor.connections):
                connection.abort(reason)
        self.logs.release()
        self.world.storage.close(finish=False)

    @property
    def bootstrap_servers(self) -> str:
        """The value of `bootstrap.servers` for clients; on a controller-only node, that of `bootstrap.controllers`."""
        if self.broker_role is None:
            listeners = controller_registration_request(self.config, self._ports, self._incarnation_id).listeners
            return ",".join(f"{listener.host}:{listener.port}" for listener in listeners)
        names = [endpoint.name for endpoint in self.config.broker_listeners]
        advertised = self.metadata.image.brokers[self.config.node_id]
        return ",".join(f"{endpoint.host}:{endpoint.port}" for endpoint in advertised.endpoints if endpoint.name in names)
