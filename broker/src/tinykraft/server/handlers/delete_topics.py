"""DeleteTopics (API key 20), versions 1-6: delete topics by name or id. It is forwarded to the controller, in parts if large."""

from collections.abc import Hashable

from tinykraft_wire.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState

from tinykraft.metadata.image import TopicImage
from tinykraft.server.handler_support.in_parts import Lists, submit_in_parts
from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: DeleteTopicsRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    image = broker.metadata.image

    # Versions before 6 have a list of names.
    def find(item: str | DeleteTopicState) -> TopicImage | None:
        name = item if isinstance(item, str) else item.name
        return image.topics.get(name or "") or (None if isinstance(item, str) else image.topic_by_id(item.topic_id))

    def key(item: str | DeleteTopicState) -> Hashable:
        if topic := find(item):
            return topic.name
        return item if isinstance(item, str) else item.name or item.topic_id

    def partitions(item: str | DeleteTopicState) -> int:
        return len(topic.partitions) if (topic := find(item)) else 0

    lists = Lists("topics" if request.topics else "topic_names", "responses")
    submit_in_parts(request, context, broker, lists, key=key, partitions=partitions)
    return DEFERRED
