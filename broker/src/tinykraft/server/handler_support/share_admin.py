"""Request checks and lookups of groups and topics that the admin APIs for share groups (KIP-932) have in common."""

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.authorizer.port import Permission
from tinykraft.group.share.membership import ShareMembership
from tinykraft.metadata.features import why_no_share_groups
from tinykraft.metadata.image import TopicImage
from tinykraft.server.services import BrokerServices, RequestContext

# The most groups, topics and partitions that one request may name.
NAMED_MAX = 20_000
NO_SUCH_PARTITION = "This server does not host this topic-partition."


def check_request(named: int, broker: BrokerServices) -> None:
    """Raise KafkaError if share groups are off, or if `named`, the number of items in the request, is too large."""
    if (why := why_no_share_groups(broker.metadata.image)) is not None:
        raise KafkaError(ErrorCode.UNSUPPORTED_VERSION, why)
    if named > NAMED_MAX:
        why = f"the request names {named} groups, topics and partitions; at most {NAMED_MAX} are allowed"
        raise KafkaError(ErrorCode.INVALID_REQUEST, why)


def shares_of(group_id: str, broker: BrokerServices) -> ShareMembership:
    """Return the object that manages this group on its coordinator. Raises KafkaError if that is elsewhere or still loading."""
    if not group_id:
        raise KafkaError(ErrorCode.INVALID_GROUP_ID)
    return broker.groups.runtime.find(group_id).shares


def find_topic(name: str, permission: Permission, context: RequestContext, broker: BrokerServices) -> TopicImage:
    """Return the topic. Raises KafkaError if the client lacks the permission or, after that, if the topic does not exist."""
    broker.authorizer.check(context, permission, name)
    topic = broker.metadata.image.topics.get(name)
    if topic is None:
        raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, NO_SUCH_PARTITION)
    return topic
