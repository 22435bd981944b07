"""The common handler of the five ShareGroupState APIs (KIP-932), which store how far a share group has consumed a partition.

Each partition goes to the share coordinator, and the response waits for all of them, as in Kafka's ``ShareCoordinatorService``.
"""

from functools import partial
from typing import Any

from tinykraft_wire.client.exchange import response_class
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Request, Response

from tinykraft.clock.slices import Steps, finish
from tinykraft.server.services import DEFERRED, PARTITIONS_AT_ONCE, PARTITIONS_PER_STEP, BrokerServices, Reply, RequestContext
from tinykraft.share.ports import SharePartitionKey, ShareState
from tinykraft.share.state_requests import make_response, read_request


def ask_coordinator(request: Any, context: RequestContext, broker: BrokerServices) -> Reply | Steps[Reply]:
    """Handle a small request at once (`finish`). For a large one return a generator, which runs between other requests."""
    has_empty_topic = not all(topic.partitions for topic in request.topics)
    if not request.group_id or (has_empty_topic and request.API_KEY != ApiKey.INITIALIZE_SHARE_GROUP_STATE):
        return _response_class(request)()  # An invalid request gets an empty response.
    steps = _run_all(request, context, broker)
    return finish(steps) if sum(len(topic.partitions) for topic in request.topics) <= PARTITIONS_AT_ONCE else steps


def refuse(request: Any, version: int, error: KafkaError) -> Response:
    return make_response(_response_class(request), ((key, error) for key, _ in read_request(request)))


def _response_class(request: Request) -> type[Response]:
    return response_class(type(request))


def _run_all(request: Any, context: RequestContext, broker: BrokerServices) -> Steps[Reply]:
    cls = _response_class(request)
    outcomes: dict[SharePartitionKey, ShareState | KafkaError] = {}
    # Counts the pending partitions, plus one until the loop below ends.
    left = 1

    def settled(key: SharePartitionKey, code: ErrorCode, state: ShareState) -> None:
        nonlocal left
        left -= 1
        outcomes[key] = state if code is ErrorCode.NONE else KafkaError(code)
        if left == 0:
            context.respond(make_response(cls, outcomes.items()))

    for count, (key, given) in enumerate(read_request(request), start=1):
        if count % PARTITIONS_PER_STEP == 0:
            yield
        left += 1
        # Insert the key now, so that the response keeps the order of the request.
        outcomes[key] = given
        try:
            broker.persister.coordinator.run(request.API_KEY, key, given, partial(settled, key))
        except KafkaError as error:
            left -= 1
            outcomes[key] = error
    left -= 1
    return DEFERRED if left else make_response(cls, outcomes.items())  # With DEFERRED, `settled` responds later.
