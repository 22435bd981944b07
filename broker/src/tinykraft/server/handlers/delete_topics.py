"""DeleteTopics (API key 20), versions 1-6: delete topics by name or id. It is forwarded to the controller, in parts if large."""

from collections.abc import Hashable

from tinykraft_wire.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState

from tinykraft.metadata.image import TopicImage
from tinykraft.server.handler_support.in_parts import Lists, submit_in_parts
from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: DeleteTopicsRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    image = broker.metadata.image

    # An item of the request is a topic name before version 6, and from then on has a name or an id.
    def find(item: str | DeleteTopicState) -> TopicImage | None:
        name = item if isinstance(item, str) else item.name
        return image.topics.get(name or "") or (None if isinstance(item, str) else image.topic_by_id(item.topic_id))

    def key(item: str | DeleteTopicState) -> Hashable:  # Items for the same topic go into the same part.
        if topic := find(item):
            return topic.name
        return item if isinstance(item, str) else item.name or item.topic_id

    def partitions(item: str | DeleteTopicState) -> int:  # The item's cost, which limits the size of a part.
        return len(topic.partitions) if (topic := find(item)) else 0

    lists = Lists("topics" if request.topics else "topic_names", "responses")  # The field to split, and the one to join.
    submit_in_parts(request, context, broker, lists, key=key, partitions=partitions)
    return DEFERRED  # The response is sent later, through `context.respond`.
