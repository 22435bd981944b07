"""ACL checks for group APIs: a client needs Describe on the topics that it subscribes to, or that a group's description shows."""

from collections.abc import Iterable

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.authorizer.port import DESCRIBE_TOPIC
from tinykraft.server.services import BrokerServices, RequestContext

# The list is limited, because all names are authorized, sorted and written without yielding to the event loop.
SUBSCRIBED_TOPICS_MAX = 50_000
HIDDEN_TOPICS = "The group has described topic(s) that the client is not authorized to describe."


def check_subscribed(names: list[str], context: RequestContext, broker: BrokerServices) -> None:
    if len(names) > SUBSCRIBED_TOPICS_MAX:
        why = f"SubscribedTopicNames has {len(names)} topics; at most {SUBSCRIBED_TOPICS_MAX} are allowed."
        raise KafkaError(ErrorCode.INVALID_REQUEST, why)
    if not all(broker.authorizer.allows(context, DESCRIBE_TOPIC, name) for name in names):
        raise KafkaError(ErrorCode.TOPIC_AUTHORIZATION_FAILED)


def check_described(names: Iterable[str], context: RequestContext, broker: BrokerServices) -> None:
    if not all(broker.authorizer.allows(context, DESCRIBE_TOPIC, name) for name in dict.fromkeys(names)):
        raise KafkaError(ErrorCode.TOPIC_AUTHORIZATION_FAILED, HIDDEN_TOPICS)
