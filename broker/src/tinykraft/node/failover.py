"""Reacts when a node seems dead: the quorum stops waiting for it, and the active controller fences it.

Fencing takes a broker out of all leaderships and ISRs. Normally that waits for its session timeout. A probe is a test connection,
made by `failure_detector`; if it fails, the broker can be fenced early. This file chooses which nodes to probe, at which address,
and when to trust the result (docs/adr/0010). A broker is "reached" once a test connection to it has succeeded,
which proves that a later failure is not just a missing route. A "silent" node neither accepted nor refused its last probe.
"""

from collections.abc import Callable

from tinykraft.clock.port import Clock, Timer
from tinykraft.config import BrokerConfig
from tinykraft.controller.manager import ControllerManager
from tinykraft.metadata.image import BrokerImage, MetadataImage
from tinykraft.metadata.publisher import MetadataPublisher
from tinykraft.node.failure_detector import Address, FailureDetector
from tinykraft.raft.driver import RaftDriver

# How long a new controller waits for the brokers' heartbeats before it probes them.
UNHEARD_MS = 250
# How often a controller tries again to reach the brokers that it has never reached.
REACH_AGAIN_MS = 5_000


class Failover:
    """One node's failover logic. `is_registering()` tells whether this node has a broker that has not registered yet."""

    def __init__(
        self,
        config: BrokerConfig,
        clock: Clock,
        detector: FailureDetector,
        *,
        driver: RaftDriver,
        controller: ControllerManager,
        metadata: MetadataPublisher,
        is_registering: Callable[[], bool],
    ) -> None:
        self._config = config
        self._clock = clock
        self._detector = detector
        self._driver = driver
        self._controller = controller
        self._metadata = metadata
        self._is_registering = is_registering
        self._timer: Timer | None = None

    def stop(self) -> None:
        self._detector.stop()
        if self._timer is not None:
            self._timer.cancel()

    # Where the brokers are.

    def follow(self, before: MetadataImage, after: MetadataImage) -> None:
        """Note where the brokers listen, and that an unfenced one is alive."""
        if after.brokers is before.brokers:
            return
        for node_id, known in after.brokers.items():
            if node_id == self._config.node_id or known.fenced or known is before.brokers.get(node_id):
                continue
            if self._config.is_broker and (addresses := self._addresses_of(known)):
                self._detector.add(node_id, *addresses[0])
            self._detector.heard(node_id)
            self._reach(known)
        if self._timer is None and self._config.is_controller:
            self._reach_all()

    def _addresses_of(self, known: BrokerImage) -> list[Address]:
        """Return where a broker can be probed. A controller-only node may not know the inter-broker listener, so it tries all."""
        if known.broker_id in self._driver.voters and known.broker_id in self._driver.addresses:
            return [self._driver.addresses[known.broker_id]]
        if endpoint := known.endpoint(self._config.inter_broker_listener_name):
            return [(endpoint.host, endpoint.port)]
        return [] if self._config.is_broker else [(listener.host, listener.port) for listener in known.endpoints]

    def _reach_all(self) -> None:
        for known in self._metadata.image.brokers.values():
            if not known.fenced and known.broker_id != self._config.node_id:
                self._reach(known)
        self._timer = self._clock.call_at(self._clock.monotonic_ms() + REACH_AGAIN_MS, self._reach_all)

    def _reach(self, known: BrokerImage) -> None:
        """Find a working address of a broker. Standby controllers do too, since the broker may die along with the active one."""
        if self._config.is_controller and self._must_be_reached(known.broker_id):
            self._detector.reach(known.broker_id, self._addresses_of(known))

    def _must_be_reached(self, node_id: int) -> bool:
        return not self._config.is_broker or node_id not in self._driver.voters  # A combined node knows its route to a voter.

    # Nodes that are gone.

    def peer_lost(self, node_id: int) -> None:
        """Probe a node, because a connection with it has ended."""
        self._controller.doubt(node_id)  # Its old session no longer keeps it from registering again after a restart.
        self._detector.suspect(node_id)

    def controller_active(self) -> None:
        """On becoming the active controller, probe the brokers that were just found dead, and those that send no heartbeat.

        The former are not fenced without a new probe, since it may have been this node that was cut off.
        """
        since_ms = self._clock.monotonic_ms()
        for node_id in filter(self._may_fence_early, self._detector.recently_closed()):
            self._detector.confirm(node_id)

        def probe() -> None:
            if self._controller.active:
                for node_id in self._controller.unheard_brokers(since_ms):
                    self._detector.suspect(node_id)

        self._clock.call_at(since_ms + UNHEARD_MS, probe)

    def node_down(self, node_id: int) -> None:
        self._driver.node_down(node_id)
        if not self._may_fence_early(node_id) or not self._controller.active:
            return
        if node_id not in self._detector.silent or self._reaches_a_majority():
            self._controller.node_down(node_id)
        else:
            # This node may be the one cut off, and its fencing would be committed after the network heals. Probe again instead.
            self._clock.call_at(self._clock.monotonic_ms() + UNHEARD_MS, lambda: self._detector.confirm(node_id))

    def is_cut_off(self) -> bool:
        """Whether neither the quorum nor any other broker responds. The others may then have replaced this node long ago."""
        if not self._detector.silent or self._driver.is_up_to_date():
            return False
        brokers = self._metadata.image.brokers
        others = {node_id for node_id, known in brokers.items() if not known.fenced} - {self._config.node_id}
        return bool(others) and others <= self._detector.silent

    def in_doubt(self, node_id: int) -> bool:
        """Return whether to keep clients away from a node. A node that is cut off cannot judge, and must not hide all leaders."""
        return self._detector.in_doubt(node_id) and not self.is_cut_off()

    def _reaches_a_majority(self) -> bool:
        """Return False if this node may be the one cut off. A sole voter is always a majority, so it counts brokers too."""
        nodes = set(self._driver.voters)
        if len(nodes) == 1:
            nodes.update(broker.broker_id for broker in self._metadata.image.brokers.values() if not broker.fenced)
        return 2 * sum(not self._detector.in_doubt(node) or self._controller.is_heard(node) for node in nodes) > len(nodes)

    def _may_fence_early(self, node_id: int) -> bool:
        """Return whether a broker may be fenced before its session expires.

        A restarted broker may have lost records, but stays in the ISRs until it registers. Another broker that is fenced in that
        time is not kept as an eligible leader replica (KIP-966), though it may be the only one with all records. So a combined
        node (broker and controller) waits for its own registration, and a controller-only node fences early only the brokers that
        it has reached since it started. Both must have reached a broker that is no voter, since they may lack a route to it.
        """
        return not self._is_registering() and (not self._must_be_reached(node_id) or self._detector.has_reached(node_id))
