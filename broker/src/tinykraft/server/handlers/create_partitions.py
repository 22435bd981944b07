"""CreatePartitions (API key 37), versions 0-3: add partitions to topics. It is forwarded to the controller, in parts if large."""

from tinykraft_wire.protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic

from tinykraft.controller.topics import PARTITIONS_PER_REQUEST_MAX
from tinykraft.server.handler_support.in_parts import Lists, forward, submit_in_parts  # `Lists`: request and response field.
from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: CreatePartitionsRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    def added(topic: CreatePartitionsTopic) -> int:
        known = broker.metadata.image.topics.get(topic.name)
        return max(topic.count - len(known.partitions), 0) if known is not None else 0

    if sum(map(added, request.topics)) > PARTITIONS_PER_REQUEST_MAX:
        # The controller rejects a request over this limit. Forward it unsplit, because its parts could each pass the check.
        forward(request, context, broker)
    else:
        submit_in_parts(request, context, broker, Lists("topics", "results"), key=lambda topic: topic.name, partitions=added)
    return DEFERRED  # The response is sent later, through `context.respond`.
