"""CreateTopics (API key 19), versions 2-7: create topics. It is forwarded to the controller, in parts if it is large."""

from tinykraft_wire.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest

from tinykraft.controller.topics import PARTITIONS_PER_REQUEST_MAX
from tinykraft.server.handler_support.in_parts import Lists, forward, submit_in_parts  # `Lists`: request and response field.
from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: CreateTopicsRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    def partitions(topic: CreatableTopic) -> int:
        count = broker.config.num_partitions if topic.num_partitions == -1 else topic.num_partitions  # -1 means the default.
        return len(topic.assignments) or max(int(count), 0)

    if sum(map(partitions, request.topics)) > PARTITIONS_PER_REQUEST_MAX:
        # The controller rejects a request over this limit. Forward it unsplit, because its parts could each pass the check.
        forward(request, context, broker)
    else:
        submit_in_parts(request, context, broker, Lists("topics", "topics"), key=lambda topic: topic.name, partitions=partitions)
    return DEFERRED  # The response is sent later, through `context.respond`.
