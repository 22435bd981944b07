"""Metadata (API key 3), versions 0-13: brokers and topics; creates requested topics that do not exist, when allowed.

The error of a topic that is being created is UNKNOWN_TOPIC_OR_PARTITION; clients retry. A client that may not describe a topic
learns neither whether it exists nor the name that belongs to its id.
"""

import logging
import uuid
from collections.abc import Iterable

from tinykraft_wire.protocol.acls import ResourceType
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest, CreateTopicsResponse
from tinykraft_wire.protocol.messages.metadata import (
    MetadataRequest,
    MetadataResponse,
    MetadataResponseBroker,
    MetadataResponsePartition,
    MetadataResponseTopic,
)
from tinykraft_wire.protocol.types import ZERO_UUID

from tinykraft.authorizer.port import CREATE_IN_CLUSTER, CREATE_TOPIC, DESCRIBE_TOPIC
from tinykraft.clock.slices import Steps
from tinykraft.metadata import topic_names
from tinykraft.metadata.features import why_no_share_groups, why_no_transactions
from tinykraft.metadata.image import NO_LEADER, PartitionImage, TopicImage
from tinykraft.server.security.authorized_operations import NOT_ASKED, cluster_operations
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext

log = logging.getLogger("tinykraft.server")
IDS_SINCE = 12  # from this version on, requests may name topics by id
CREATE_VERSION = 7  # the version of the CreateTopics request with which topics are created automatically
CREATE_TIMEOUT_MS = 30_000
# How long a response waits in a cluster of several nodes, so that this node first notices lost connections (docs/adr/0010).
RESPONSE_DELAY_MS = 3
# The most topics that are created automatically at the same time. Further ones wait for the client's next request.
CREATING_MAX = 1000
# How many topics and partitions are described before yielding to the event loop. A topic is never split.
DESCRIBED_PER_STEP = 500


def handle(request: MetadataRequest, context: RequestContext, broker: BrokerServices) -> MetadataResponse | Deferred:
    if context.api_version < IDS_SINCE and any(item.name is None or item.topic_id != ZERO_UUID for item in request.topics or []):
        return _refusal(request)
    if by_id := [item for item in request.topics or [] if item.topic_id != ZERO_UUID]:
        request.topics = by_id  # As in Kafka, names are ignored in a request that has an id.
    elif any(item.name is None for item in request.topics or []):
        return _refusal(request)

    def respond() -> None:
        # Run the generator's first step now, which completes most responses. If it yields, `slices` runs the rest later.
        steps = _respond(request, context, broker)
        if next(steps, steps) is None:
            context.abandon = steps.close  # called if the client disconnects
            broker.slices.add(steps)

    if len(broker.metadata.image.brokers) <= 1:
        respond()
    else:
        # When another node is just dying, the client may have noticed sooner than this node.
        broker.clock.call_at(broker.clock.monotonic_ms() + RESPONSE_DELAY_MS, respond)
    return DEFERRED


def _respond(request: MetadataRequest, context: RequestContext, broker: BrokerServices) -> Steps[None]:
    wants_all = request.topics is None or (context.api_version == 0 and not request.topics)
    found: Iterable[MetadataResponseTopic | None]
    if wants_all:
        found = (
            _topic(topic, request, context, broker)
            if broker.authorizer.allows(context, DESCRIBE_TOPIC, name, quiet=True)
            else None
            for name, topic in sorted(broker.metadata.image.topics.items())
        )
    else:
        named = dict.fromkeys((item.name, item.topic_id) for item in request.topics or [])  # A repeated topic is described once.
        found = (_requested_topic(name, topic_id, request, context, broker) for name, topic_id in named)
    topics = []
    count = 0
    for topic in found:
        if count >= DESCRIBED_PER_STEP:
            count = 0
            yield
        count += 1
        if topic is not None:
            topics.append(topic)
            count += len(topic.partitions)
    image = broker.metadata.image
    # Transactional producers also get recently fenced brokers (see `producing.lately_fenced`). A producer is recognized by
    # naming its topics and allowing their creation.
    may_use_transactions = request.topics and request.allow_auto_topic_creation and topic_names.TRANSACTION_STATE in image.topics
    # A response with topics but no brokers can disconnect librdkafka for good (its issue 5301), so this broker stays listed.
    would_be_empty = bool(topics) and all(registered.fenced for registered in image.brokers.values())
    brokers = []
    for _, registered in sorted(image.brokers.items()):
        endpoint = registered.endpoint(context.listener_name)
        is_kept = may_use_transactions and registered.broker_id in broker.lately_fenced
        is_last_resort = would_be_empty and registered.broker_id == broker.node_id
        if endpoint is not None and (is_kept or is_last_resort or not registered.fenced):
            brokers.append(
                MetadataResponseBroker(node_id=registered.broker_id, host=endpoint.host, port=endpoint.port, rack=registered.rack)
            )
    # As in Kafka, clients are given a live broker as the controller, since any broker forwards their requests.
    controller = next((node.node_id for node in brokers if not image.brokers[node.node_id].fenced), -1)
    response = MetadataResponse(brokers=brokers, cluster_id=broker.cluster_id, controller_id=controller, topics=topics)
    if request.include_cluster_authorized_operations:
        response.cluster_authorized_operations = cluster_operations(broker.authorizer, context)
    context.respond(response)


def _refusal(request: MetadataRequest) -> MetadataResponse:
    """Refuse a request for a topic without name or id, or by id in versions 10 and 11, which cannot report an unknown one."""
    topics = [
        MetadataResponseTopic(error_code=ErrorCode.INVALID_REQUEST, name=item.name or "", topic_id=item.topic_id)
        for item in request.topics or []
    ]
    return MetadataResponse(topics=topics, error_code=ErrorCode.INVALID_REQUEST)


def _requested_topic(
    name: str | None, topic_id: uuid.UUID, request: MetadataRequest, context: RequestContext, broker: BrokerServices
) -> MetadataResponseTopic:
    image = broker.metadata.image
    if topic_id != ZERO_UUID:
        by_id = image.topic_by_id(topic_id)
        if by_id is None:
            return MetadataResponseTopic(error_code=ErrorCode.UNKNOWN_TOPIC_ID, name=None, topic_id=topic_id)
        if not broker.authorizer.allows(context, DESCRIBE_TOPIC, by_id.name):
            return MetadataResponseTopic(error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED, name=None, topic_id=topic_id)
        return _topic(by_id, request, context, broker)
    name = name or ""
    if not broker.authorizer.allows(context, DESCRIBE_TOPIC, name):
        return MetadataResponseTopic(error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED, name=name)
    topic = image.topics.get(name)
    return _missing_topic(name, request, context, broker) if topic is None else _topic(topic, request, context, broker)


def _missing_topic(name: str, request: MetadataRequest, context: RequestContext, broker: BrokerServices) -> MetadataResponseTopic:
    allows, internal = broker.authorizer.allows, name in topic_names.INTERNAL
    creates = request.allow_auto_topic_creation and broker.config.auto_create_topics_enable
    if creates and not (allows(context, CREATE_IN_CLUSTER, quiet=True) or allows(context, CREATE_TOPIC, name)):
        return MetadataResponseTopic(error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED, name=name, is_internal=internal)
    is_valid = topic_names.problem(name) is None
    if creates and is_valid:
        _create(name, context, broker)
    return MetadataResponseTopic(
        error_code=ErrorCode.UNKNOWN_TOPIC_OR_PARTITION if is_valid else ErrorCode.INVALID_TOPIC_EXCEPTION,
        name=name,
        is_internal=internal,
        topic_authorized_operations=_operations(name, request, context, broker),
    )


def _operations(name: str, request: MetadataRequest, context: RequestContext, broker: BrokerServices) -> int:
    is_asked = request.include_topic_authorized_operations
    return broker.authorizer.operations(context, ResourceType.TOPIC, name) if is_asked else NOT_ASKED


def _create(name: str, context: RequestContext, broker: BrokerServices) -> None:
    if name in topic_names.INTERNAL:
        # Internal topics have settings of their own; the coordinators create them.
        if name == topic_names.CONSUMER_OFFSETS:
            broker.groups.ensure_topic()
        elif name == topic_names.SHARE_GROUP_STATE:
            if not why_no_share_groups(broker.metadata.image):
                broker.persister.coordinator.runtime.topic.ensure_topic()
        elif not why_no_transactions(broker.metadata.image):
            broker.transactions.runtime.topic.ensure_topic()
        return
    if name in broker.creating or len(broker.creating) >= CREATING_MAX:
        return
    broker.creating[name] = None
    # As in Kafka, the controller's defaults apply unless this broker was given its own.
    partitions, replicas = (broker.config.given.get(setting, -1) for setting in ("num.partitions", "default.replication.factor"))
    topic = CreatableTopic(name=name, num_partitions=partitions, replication_factor=replicas)
    request = CreateTopicsRequest(topics=[topic], timeout_ms=CREATE_TIMEOUT_MS)

    def done(response: CreateTopicsResponse) -> None:
        broker.creating.pop(name, None)
        (result,) = response.topics
        if not result.error_message or result.error_code == ErrorCode.TOPIC_ALREADY_EXISTS:
            broker.refused.pop(name, None)
        elif name not in broker.refused and len(broker.refused) < CREATING_MAX:
            # Clients ask again and again; log this once.
            broker.refused[name] = None
            log.warning("failed to create topic %s automatically: %s", name, result.error_message)

    broker.controller.submit(request, CREATE_VERSION, done, context)


def _topic(topic: TopicImage, request: MetadataRequest, context: RequestContext, broker: BrokerServices) -> MetadataResponseTopic:
    return MetadataResponseTopic(
        topic_authorized_operations=_operations(topic.name, request, context, broker),
        name=topic.name,
        topic_id=topic.topic_id,
        is_internal=topic.name in topic_names.INTERNAL,
        partitions=[_partition(index, state, context, broker) for index, state in sorted(topic.partitions.items())],
    )


def _partition(index: int, state: PartitionImage, context: RequestContext, broker: BrokerServices) -> MetadataResponsePartition:
    """Describe a partition. A leader whose connections to this node have just ended (`in_doubt`) is reported as absent.

    A client that lost its connection asks at once, before the controller has elected a new leader. If the response named the dead
    leader again, the client would keep it until its next refresh (librdkafka: a second); after LEADER_NOT_AVAILABLE, Kafka's
    error for a leader that is not alive, it retries until there is a leader.
    """
    known = state.leader >= 0 and not broker.in_doubt(state.leader)
    return MetadataResponsePartition(
        error_code=ErrorCode.NONE if known else ErrorCode.LEADER_NOT_AVAILABLE,
        partition_index=index,
        leader_id=state.leader if known else NO_LEADER,
        leader_epoch=state.leader_epoch,
        replica_nodes=list(state.replicas),
        isr_nodes=list(state.isr),
        offline_replicas=broker.offline_replicas(state, context.listener_name),
    )
