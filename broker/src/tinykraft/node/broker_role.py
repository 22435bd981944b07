"""Runs the parts that only a node with the broker role has: its registration, partitions, coordinators and periodic work.

At the start it registers, replays the metadata up to its registration, recovers its logs, and serves once the controller has
unfenced it (allowed it to lead partitions). Methods named `follow` get the metadata before and after each change. A cordoned log
directory takes no new replicas. This corresponds to Kafka's ``BrokerServer``.
"""

import logging
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING
from uuid import UUID

from tinykraft_wire.protocol.messages.broker_registration import BrokerRegistrationRequest

from tinykraft.client import PEER_CONNECT_MS, ClientConnection
from tinykraft.config import BrokerConfig
from tinykraft.config.listeners import is_loopback
from tinykraft.group.manager import GroupManager
from tinykraft.log.cleaner import LogCleaner
from tinykraft.metadata.features import metadata_version
from tinykraft.metadata.image import BrokerImage, MetadataImage
from tinykraft.metadata.records import CORDON_RECORDS_SINCE
from tinykraft.metadata.topic_names import CLUSTER_METADATA, CONSUMER_OFFSETS, INTERNAL, SHARE_GROUP_STATE
from tinykraft.network.port import Network
from tinykraft.node.broker_watch import BrokerWatch
from tinykraft.node.coordinator_log import NodeCoordinatorLog, offsets_topic, transaction_topic
from tinykraft.node.directory_assignment import DirectoryAssignment
from tinykraft.node.internal_logs import InternalLogs
from tinykraft.node.lifecycle import Lifecycle
from tinykraft.node.security import NodeSecurity
from tinykraft.node.upkeep import Upkeep
from tinykraft.peers import Peers
from tinykraft.replication.fetcher import LARGE_MAX_BYTES, FetchLimits, ReplicaFetcher
from tinykraft.replication.log_ends import has_lost_a_leader, log_ends
from tinykraft.replication.manager import ReplicaManager
from tinykraft.server.fetching.fetch_sessions import FetchSessions
from tinykraft.server.local import run_locally
from tinykraft.server.producing.producer_ids import ProducerIds
from tinykraft.server.producing.verifier import Verifier
from tinykraft.server.services import BrokerServices, NodeServices
from tinykraft.transaction.coordinator import TransactionCoordinator
from tinykraft.transaction.ports import Node

if TYPE_CHECKING:
    from tinykraft.share.persister import StatePersister

log = logging.getLogger("tinykraft.node")


class BrokerRole:
    """Adds a broker to `node`. `suspect(node_id)` has a node checked for failure; `on_serving` is called when serving begins."""

    def __init__(
        self,
        node: NodeServices,
        network: Network,
        security: NodeSecurity,
        *,
        directory_id: UUID,
        registration: Callable[[], BrokerRegistrationRequest],
        suspect: Callable[[int], None],
        on_serving: Callable[[], None],
        on_fatal: Callable[[str], None],
    ) -> None:
        self._config = config = node.config
        self._clock = node.clock
        self._slices = node.slices
        self._metadata = node.metadata
        self._logs = node.logs
        self._channel = node.controller
        self._network = network
        self._security = security
        self._on_serving = on_serving
        self._is_preloading = self._served = self._stopping = False
        self._directory_id = directory_id
        self._is_cordoned = config.is_cordoned
        self._assignment = DirectoryAssignment(node, directory_id, self._own_epoch)
        self.has_opened_logs = False
        self.lifecycle = Lifecycle(
            config.node_id,
            node.clock,
            node.controller,
            registration=registration,
            heartbeat_interval_ms=config.broker_heartbeat_interval_ms,
            registration_timeout_ms=config.value("initial.broker.registration.timeout.ms"),
            metadata_offset=lambda: node.metadata.image.offset if self.has_opened_logs else -1,
            on_registered=self.begin_if_caught_up,
            on_unfenced=self._serve,
            log_ends=lambda: log_ends(self.services.replicas.partitions.values()),
            cordoned=self._cordoned,
            wants_fence=self._wants_fence,
            on_fatal=on_fatal,
        )
        self.peers = Peers(
            config,
            network,
            node.clock,
            node.metadata,
            lambda request, on_done: run_locally(request, on_done, self.services),
            security=security.to_brokers,
        )
        node.metadata.subscribe(self.peers.follow)
        self._watch = BrokerWatch(node, network, security.to_brokers, suspect)
        node.metadata.subscribe(self._watch.follow)
        self.services: BrokerServices = self._make_services(node)
        self._make_transactions(self.services.replicas)
        self._make_upkeep(self.services.replicas)

    # Creating the parts.

    def _make_services(self, node: NodeServices) -> BrokerServices:
        config = self._config
        replicas = ReplicaManager(
            config,
            node.clock,
            self._logs,
            self._channel,
            slices=self._slices,
            own_epoch=self._own_epoch,
            make_fetcher=self._make_fetcher,
        )
        offsets_log = NodeCoordinatorLog(offsets_topic(config), config.node_id, self._metadata, replicas, self._channel)
        groups = GroupManager(
            node.clock,
            self._slices,
            node.randomness,
            config,
            offsets_log,
            image=lambda: self._metadata.image,
            persister=lambda: self.services.persister,
        )
        services = BrokerServices(
            **vars(node),
            replicas=replicas,
            groups=groups,
            producer_ids=ProducerIds(self._channel, config.node_id, self._own_epoch),
            fetch_sessions=FetchSessions(config.max_incremental_fetch_session_cache_slots, node.randomness),
        )
        services.peers, services.make_persister = self.peers, self._make_persister
        self._logs.on_unknown_producer = services.refused_batches.check_unknown_producer
        for follow in (replicas.apply, self._follow_coordinators, self._follow_brokers, self._follow_leaders):
            self._metadata.subscribe(follow)
        self._metadata.subscribe(services.lately_fenced.follow)
        return services

    def _make_transactions(self, replicas: ReplicaManager) -> None:
        """Create the transaction coordinator, and the verifier that asks coordinators on behalf of this node's partitions."""
        clock, config, services = self._clock, self._config, self.services
        topic = NodeCoordinatorLog(transaction_topic(config), config.node_id, self._metadata, replicas, self._channel)
        node = Node(clock, lambda: self._metadata.image, self.peers.send, services.producer_ids.next_id)
        services.transactions = TransactionCoordinator(config, topic, self._slices, node)
        services.verifier = Verifier(config, clock, self._metadata, replicas, self.peers)
        # The share coordinator's log is not compacted, so only a follower's is ever taken offline.
        replicas.on_offline = {CONSUMER_OFFSETS: services.groups.runtime.reload, topic.name: services.transactions.runtime.reload}

    def _make_persister(self) -> "StatePersister":
        from tinykraft.node.share_state import make_persister  # noqa: PLC0415 - most clusters have no share groups

        return make_persister(self.services)

    def _make_upkeep(self, replicas: ReplicaManager) -> None:
        def may_be_under_replicated(key: tuple[str, int]) -> bool:
            return replicas.is_under_replicated(key) or not self.services.quorum.is_up_to_date()

        cleaner = LogCleaner(self._logs, self._slices, {CLUSTER_METADATA, *INTERNAL}, may_be_under_replicated)
        groups = self.services.groups.runtime
        internal = InternalLogs(
            self._config,
            self._logs,
            self._slices,
            replicas,
            lambda key: key[0] == CONSUMER_OFFSETS and groups.loads(key[1]),
            is_up_to_date=self.services.quorum.is_up_to_date,
        )
        self.upkeep = Upkeep(self._config, self._clock, self._logs, replicas, cleaner, internal=internal)

    def _own_epoch(self) -> int:
        return self.lifecycle.epoch

    def _make_fetcher(self, leader_id: int, host: str, port: int) -> ReplicaFetcher:
        config = self._config
        connection = ClientConnection(
            self._network,
            self._clock,
            host,
            port,
            f"broker-{config.node_id}-fetcher",
            on_lost=lambda reason: self.services.on_peer_lost(leader_id),
            connect_ms=PEER_CONNECT_MS,
            reuse_buffer=True,
            security=self._security.to_brokers,
        )
        limits = FetchLimits(
            config.replica_fetch_max_bytes,
            config.replica_fetch_response_max_bytes,
            config.replica_fetch_min_bytes,
            config.replica_fetch_wait_max_ms,
            config.replica_fetch_backoff_ms,
            large_max_bytes=None if "replica.fetch.max.bytes" in config.given else LARGE_MAX_BYTES,
        )
        return ReplicaFetcher(config.node_id, leader_id, connection, self._clock, limits, own_epoch=self._own_epoch)

    # Starting.

    def begin_if_caught_up(self) -> None:
        """Open the logs once the image includes this broker's own registration. It then asks to be unfenced."""
        known = self._metadata.image.brokers.get(self._config.node_id)
        if not self._is_preloading and known is not None and known.epoch == self.lifecycle.epoch:
            self._is_preloading = True
            self._slices.add(self._open_logs())

    def _open_logs(self) -> Iterator[None]:
        """Recover the logs in steps. The broker stays fenced meanwhile, while the node keeps voting and serving its metrics."""
        steps = self.services.replicas.preload(self._metadata.image)
        while not self._stopping and next(steps, steps) is None:  # Each step yields None; `steps` itself signals the end.
            yield
        if self._stopping:
            return
        self.has_opened_logs = True
        self._metadata.begin()
        self.lifecycle.hurry()

    def _serve(self) -> None:
        """Start to serve clients, because the controller has unfenced this broker."""
        if self._served or self._stopping:
            return
        self._served = True
        self.services.groups.start()
        self.services.replicas.start()
        self.upkeep.start()
        self._assignment.start()
        self._on_serving()

    # Following the metadata.

    def _follow_coordinators(self, before: MetadataImage, after: MetadataImage) -> None:
        """Coordinate the partitions of internal topics that this node leads; forget the offsets of deleted topics."""
        groups = self.services.groups
        # Do this before loading newly led partitions, which may already have offsets of a new topic with the same name.
        if deleted := [name for name, topic in before.topics.items() if topic.topic_id not in after.names_by_id]:
            groups.forget_topic(*deleted)
        groups.runtime.follow(before, after, may_lead=not self._stopping)
        self.services.transactions.follow(before, after, may_lead=not self._stopping)
        if SHARE_GROUP_STATE in after.topics or SHARE_GROUP_STATE in before.topics:
            self.services.persister.coordinator.follow(before, after, may_lead=not self._stopping)

    def _follow_leaders(self, before: MetadataImage, after: MetadataImage) -> None:
        if has_lost_a_leader(before, after):
            self.lifecycle.report()  # Send our log end offsets, so that the controller can elect the most complete log.

    def _follow_brokers(self, before: MetadataImage, after: MetadataImage) -> None:
        """Send a heartbeat early while another broker shuts down, since that broker waits until all have the latest metadata."""
        if after.brokers is before.brokers:
            return
        for node_id, known in after.brokers.items():
            if node_id == self._config.node_id or known.fenced or known is before.brokers.get(node_id):
                continue
            if known.in_controlled_shutdown:
                self.lifecycle.hurry()
            elif self._config.is_alone:
                self._warn_if_set_up_alone(known, after)

    def _warn_if_set_up_alone(self, other: BrokerImage, image: MetadataImage) -> None:
        """Warn if this node, which founded its cluster alone, has settings that prevent replication with `other`."""
        name, own = self._config.inter_broker_listener_name, image.brokers.get(self._config.node_id)
        here, there = own.endpoint(name) if own else None, other.endpoint(name)
        if here and there and is_loopback(here.host) and not is_loopback(there.host):
            text = "broker %d at %s may not reach this broker at %s: name this machine in advertised.listeners"
            log.warning(text, other.broker_id, there.host, here.host)
        if name in self._config.sasl_listener_names and self._security.to_brokers.login is None:
            text = "this node cannot log in to broker %d: set sasl.mechanism.inter.broker.protocol and its sasl.jaas.config"
            log.error(text, other.broker_id)

    def reconfigure(self, changed: BrokerConfig) -> None:
        """Apply settings that changed at run time. The partitions pick up changed topic defaults by themselves."""
        self.upkeep.reconfigure(changed)
        self.services.verifier.reconfigure(changed)
        if changed.is_cordoned != self._is_cordoned:
            self._is_cordoned = changed.is_cordoned
            self.lifecycle.report()

    def _cordoned(self) -> list[UUID] | None:
        """Return the cordoned directories; None until the dynamic settings are known, so a restart lifts no cordon (KIP-1066)."""
        if not self.has_opened_logs or metadata_version(self._metadata.image) < CORDON_RECORDS_SINCE:
            return None
        return [self._directory_id] if self._is_cordoned else []

    def _wants_fence(self) -> bool:
        """Return whether to ask to be fenced: the disk is too full to store metadata, and no partition depends on this broker.

        Without new metadata it would not learn of partitions that it is given. A leader stays unfenced, so that it can be read.
        """
        quorum = self.services.quorum
        if not (self._logs.reserve.is_full and quorum.log.is_blocked) or quorum.is_leader:
            return False
        leaders = (partition.leader for partition in self.services.replicas.partitions.values())
        return all(leader is None or leader.is_handing_over for leader in leaders)

    # Stopping.

    def leave(self, timeout_ms: int, on_left: Callable[[], None]) -> None:
        """Wait up to `timeout_ms` for the controller to move the leaders away."""
        self._stopping = True
        self._assignment.stop()
        self.lifecycle.leave(timeout_ms, on_left)

    def close(self) -> None:
        self._watch.stop()
        self.peers.stop()
        self.upkeep.stop()
        self.services.groups.close()
        self.services.transactions.close()
        if persister := self.services.persister_in_use:
            persister.close()
        if share_partitions := self.services.share_partitions_in_use:
            share_partitions.close()
        self.services.replicas.stop()

    def close_logs(self) -> None:
        """Close the logs. Those that were never opened stay as the previous incarnation left them, clean or not."""
        if self.has_opened_logs:
            self.services.replicas.checkpoint_high_watermarks()
        epoch = self.lifecycle.epoch if self.lifecycle.epoch >= 0 else self._logs.previous_broker_epoch
        self._logs.close(clean=self.has_opened_logs or self._logs.clean, broker_epoch=epoch)

    def abandon(self) -> None:
        """End all work that would write or send something."""
        self._stopping = True
        self._assignment.stop()
        self._watch.stop()
        self.peers.stop()
        self.upkeep.stop()
        if persister := self.services.persister_in_use:
            persister.close()
