"""What API handlers work with: the node's components, the context of a request, and the results that a handler may return.

A handler that needs much time returns a generator (`Steps`), which the event loop runs a few steps at a time between other
requests. The time-sliced runner of such generators is `slices`.
"""

import logging
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, Any, Protocol, TypeVar

from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.message import Request, Response

from tinykraft.authorizer.port import Authorizer
from tinykraft.clock.lazy_timer import LazyTimer
from tinykraft.clock.port import Clock
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.slices import Slices, Steps, WorkPool
from tinykraft.config import BrokerConfig
from tinykraft.group.manager import GroupManager
from tinykraft.log.log_manager import LogManager
from tinykraft.metadata.image import BrokerImage, EndpointImage, PartitionImage
from tinykraft.metadata.publisher import MetadataPublisher
from tinykraft.metadata.quotas import CONSUMER_BYTE_RATE, PRODUCER_BYTE_RATE
from tinykraft.peers import Peers
from tinykraft.principal import ANONYMOUS, Caller, Principal
from tinykraft.raft.driver import RaftDriver
from tinykraft.replication.manager import ReplicaManager
from tinykraft.server.fetching.fetch_sessions import FetchSessions
from tinykraft.server.missing import MissingFeatures
from tinykraft.server.producing.lately_fenced import LatelyFenced
from tinykraft.server.producing.producer_ids import ProducerIds
from tinykraft.server.producing.refusals import Refusals
from tinykraft.server.producing.verifier import Verifier
from tinykraft.transaction.coordinator import TransactionCoordinator

if TYPE_CHECKING:
    from tinykraft.server.quotas.client_quotas import ClientQuotas
    from tinykraft.share.manager import SharePartitionManager
    from tinykraft.share.persister import StatePersister

log = logging.getLogger("tinykraft.connection")
T = TypeVar("T")
OnDone = Callable[[Any], None]
# Called with a request, its `RequestContext` and the `BrokerServices`.
Handler = Callable[..., Any]
# A test hook that chooses a request's handler. It gets the API's row in `api_table`, and a function that closes the
# connection with a reason.
Intercept = Callable[[Any, Callable[[str], None]], Handler]
# A request with more partitions than the first limit is handled in steps, because each partition may cost a system call.
PARTITIONS_AT_ONCE, PARTITIONS_PER_STEP = 100, 10


class Controller(Protocol):
    """The active controller, on this node or another."""

    def submit(self, request: Request, version: int, on_done: OnDone, caller: Caller | None = None) -> None:
        """Call `on_done(response)` when the controller's decision is committed. Without `caller`, this node is the sender."""


class LocalController(Controller, Protocol):
    """This node's own controller, which refuses with NOT_CONTROLLER when it is not the active one."""

    active: bool

    def decides(self, request: type[Request]) -> bool:
        """Whether the controller handles requests of this kind."""


class NodeServices:
    """The components that a node of any role has. The handlers of a controller listener use nothing else.

    It is not a dataclass, because its fields would then change the order of the arguments of `BrokerServices`.
    """

    def __init__(
        self,
        *,
        config: BrokerConfig,
        cluster_id: str,
        clock: Clock,
        randomness: Randomness,
        metadata: MetadataPublisher,
        logs: LogManager,
        controller: Controller,
        local_controller: LocalController,
        quorum: RaftDriver,
        decoders: WorkPool,
        on_peer_lost: Callable[[int], None],
        in_doubt: Callable[[int], bool],
        check_stores: Callable[[str, BrokerConfig], None],
        authorizer: Authorizer,
        intercept: Intercept | None,
        is_cut_off: Callable[[], bool] = lambda: False,
    ) -> None:
        self.config = config  # the fields are explained in `BrokerServices`
        self.cluster_id = cluster_id
        self.clock = clock
        self.randomness = randomness
        self.metadata = metadata
        self.logs = logs
        self.controller = controller
        self.local_controller = local_controller
        self.quorum = quorum
        self.decoders = decoders
        self.on_peer_lost = on_peer_lost
        self.in_doubt = in_doubt
        self.check_stores = check_stores
        self.authorizer = authorizer
        self.intercept = intercept
        self.is_cut_off = is_cut_off

    @cached_property
    def missing(self) -> MissingFeatures:  # logs the requests for Kafka features that this broker lacks
        return MissingFeatures(self.clock)

    @property
    def node_id(self) -> int:
        return self.config.node_id

    @property
    def slices(self) -> Slices:
        """Runs steps that hold little memory and must not queue behind the `decoders`."""
        return self.decoders.slices


@dataclass
class BrokerServices(NodeServices):
    """The components of a node with the broker role, as its handlers see them."""

    config: BrokerConfig
    cluster_id: str
    clock: Clock
    randomness: Randomness
    metadata: MetadataPublisher  # its `image` is the current, immutable snapshot of the cluster's metadata
    replicas: ReplicaManager
    groups: GroupManager
    logs: LogManager
    controller: Controller
    local_controller: LocalController
    quorum: RaftDriver
    producer_ids: ProducerIds
    fetch_sessions: FetchSessions
    # Runs the steps that decompress records, for a limited number of requests at a time, since they hold much memory.
    decoders: WorkPool
    # Called when a connection from another node has ended.
    on_peer_lost: Callable[[int], None]
    # Whether another node's connections have just ended, so that clients should not be directed to it.
    in_doubt: Callable[[int], bool]
    # Raises ConfigError if the named listener could not use the key store or trust store of these settings.
    check_stores: Callable[[str, BrokerConfig], None] = lambda listener, config: None
    creating: dict[str, None] = field(default_factory=dict)  # the set of topics that are being created automatically
    # Topics whose automatic creation failed, and for which that is already logged.
    refused: dict[str, None] = field(default_factory=dict)
    refused_batches: Refusals = field(default_factory=Refusals)  # the batches that idempotent producers must resend
    authorizer: Authorizer = field(default_factory=Authorizer)
    # The total throttle time since the start, by the name of the quota.
    throttled_ms: dict[str, int] = field(default_factory=lambda: {PRODUCER_BYTE_RATE: 0, CONSUMER_BYTE_RATE: 0})
    intercept: Intercept | None = None  # only `tinykraft.testing` sets this
    # Whether neither the quorum nor any other broker responds to this node.
    is_cut_off: Callable[[], bool] = lambda: False
    verifier: Verifier = field(init=False)
    transactions: TransactionCoordinator = field(init=False)
    peers: Peers = field(init=False)
    make_persister: Callable[[], "StatePersister"] = field(init=False)

    @cached_property
    def persister(self) -> "StatePersister":
        """The client of the share coordinators. It is created lazily, because most clusters have no share groups."""
        return self.make_persister()

    @property
    def persister_in_use(self) -> "StatePersister | None":
        return vars(self).get("persister")  # None unless the cached property has been evaluated

    @cached_property
    def quotas(self) -> "ClientQuotas":
        from tinykraft.server.quotas.client_quotas import ClientQuotas  # noqa: PLC0415 - most clusters have none

        return ClientQuotas(self.config, self.clock)

    @cached_property
    def share_partitions(self) -> "SharePartitionManager":
        from tinykraft.share.manager import SharePartitionManager  # noqa: PLC0415 - most clusters have no share groups

        return SharePartitionManager(
            self.config, self.metadata, self.replicas, self.persister, decoders=self.decoders, cached_reads=self.logs.cached_reads
        )

    @property
    def share_partitions_in_use(self) -> "SharePartitionManager | None":
        """The manager of share partitions, or None if no share consumer has used this broker yet."""
        return vars(self).get("share_partitions")

    def throttle(self, context: "RequestContext", key: str, throttle_ms: int) -> None:
        """Pause the connection of a client that has exceeded the quota `key` for `throttle_ms`."""
        if throttle_ms:
            self.throttled_ms[key] += throttle_ms
            context.throttle_ms = throttle_ms
            context.mute(throttle_ms)

    @cached_property
    def lately_fenced(self) -> LatelyFenced:
        return LatelyFenced(self.clock, self.config.broker_session_timeout_ms)

    def leader_of(self, topic: str, index: int) -> tuple[int, int]:
        """Return the id and epoch of a partition's leader, or (-1, -1) if they are unknown (KIP-951)."""
        found = self.metadata.image.topics.get(topic)
        partition = found.partitions.get(index) if found is not None else None
        return (partition.leader, partition.leader_epoch) if partition is not None else (-1, -1)

    def reachable(self, node_id: int, listener_name: str) -> tuple[BrokerImage, EndpointImage] | None:
        """Return a broker and its endpoint on a listener, or None if it is fenced or has no such endpoint."""
        broker = self.metadata.image.brokers.get(node_id)
        endpoint = broker.endpoint(listener_name) if broker is not None and not broker.fenced else None
        return (broker, endpoint) if broker is not None and endpoint is not None else None

    def endpoints(self, node_ids: Iterable[int], listener_name: str, endpoint_class: Callable[..., T]) -> list[T]:
        """Return the addresses of the reachable brokers among these, for the leader hints of a response (KIP-951)."""
        return [
            endpoint_class(node_id=broker.broker_id, host=endpoint.host, port=endpoint.port, rack=broker.rack)
            for broker, endpoint in filter(None, (self.reachable(node_id, listener_name) for node_id in sorted(node_ids)))
        ]

    def offline_replicas(self, partition: PartitionImage, listener_name: str) -> list[int]:
        """The replicas whose brokers are not `reachable` (KIP-112). Kafka also counts those in a failed log directory."""
        return [replica for replica in partition.replicas if self.reachable(replica, listener_name) is None]


@dataclass(slots=True)
class RequestContext:
    """The client, listener and version of one request. `respond` must be called exactly once.

    A handler that responds later may set `abandon`, which is called if the client disconnects first.
    """

    api_version: int
    client_id: str | None
    client_host: str
    listener_name: str
    respond: Callable[[Response], None]
    abandon: Callable[[], None] | None = None
    # Records that the connection belongs to this node of the cluster, so that losing it alerts the failure detector.
    mark_as_peer: Callable[[int], None] = lambda node_id: None
    # Set by a handler whose steps hold decompressed records: they wait for one of the `decoders`.
    decodes: bool = False
    principal: Principal = ANONYMOUS
    # For quotas: the size of the request, the throttle time for its response, and a function that pauses its connection.
    frame_bytes: int = 0
    throttle_ms: int = 0
    mute: Callable[[int], None] = lambda milliseconds: None
    # Callbacks that the connection calls when it closes, whether or not a request is waiting.
    on_close: dict[Callable[[], None], None] = field(default_factory=dict)
    # A waiting handler may set this to a function that responds early. It is called when a request of another API queues behind.
    hurry: Callable[[], None] | None = None
    # Whether a broker has sent the request in an envelope, on behalf of its client.
    is_forwarded: bool = False
    # The connection's timer, or None for a request without a connection. It holds one timeout, so a handler must cancel that
    # before it responds, and Produce, whose requests overlap, must not use it.
    timer: LazyTimer | None = None


class Deferred:
    """The result of a handler that responds later."""


class NoResponse:
    """The result of a handler that sends no response (acks=0)."""


DEFERRED = Deferred()
NO_RESPONSE = NoResponse()
# A handler returns this, or `Steps` that end with it. Its connection runs no other request between these steps.
Reply = Response | Deferred | NoResponse


class Waiting:
    """The result of a handler whose `steps` must wait for another broker. Its connection runs no other request meanwhile."""

    steps: Steps[Reply]

    def __init__(self) -> None:
        self.is_over = False
        # Set by the connection.
        self.on_over: Callable[[], None] | None = None

    def end(self) -> None:
        self.is_over = True
        on_over, self.on_over = self.on_over, None
        if on_over is not None:
            on_over()


class CloseConnection(Exception):
    """Raised by a handler to close the connection. The message is logged."""


def closing_reason(error: Exception, request: object, context: RequestContext) -> str:
    """Return the reason to log when a connection is closed because its handler raised `error`."""
    name = type(request).__name__
    if isinstance(error, CloseConnection | MalformedMessage):
        return str(error)
    if isinstance(error, KafkaError):
        return f"{name} ended in {error.code.name}: {error}"
    # A bug must not end the node.
    log.error("%s from %s failed", name, context.client_host, exc_info=error)
    return f"an internal error while handling {name}"
