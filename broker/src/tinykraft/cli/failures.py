"""The command line's exceptions, which it prints on standard error (exit status 1), and messages for Kafka's error codes."""

from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

# The message for an error code if the broker sends none. The wording follows Apache Kafka.
MEANINGS = {
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: "This server does not host this topic-partition.",
    ErrorCode.LEADER_NOT_AVAILABLE: (
        "There is no leader for this topic-partition as we are in the middle of a leadership election."
    ),
    ErrorCode.POLICY_VIOLATION: "Request parameters do not satisfy the configured policy.",
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS: "The coordinator is loading and hence can't process requests.",
    ErrorCode.COORDINATOR_NOT_AVAILABLE: "The coordinator is not available.",
    ErrorCode.INVALID_GROUP_ID: "The group id is invalid.",
    ErrorCode.GROUP_ID_NOT_FOUND: "The group id does not exist.",
    ErrorCode.NON_EMPTY_GROUP: "The group is not empty.",
    ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC: (
        "Deleting offsets of a topic is forbidden while the consumer group is actively subscribed to it."
    ),
    ErrorCode.UNKNOWN_MEMBER_ID: "The coordinator is not aware of this member.",
    ErrorCode.INCONSISTENT_GROUP_PROTOCOL: (
        "The group member's supported protocols are incompatible with those of existing members."
    ),
    ErrorCode.INVALID_SESSION_TIMEOUT: (
        "The session timeout is not within the range allowed by the broker (as configured by group.min.session.timeout.ms "
        "and group.max.session.timeout.ms)."
    ),
    ErrorCode.GROUP_MAX_SIZE_REACHED: "The consumer group has reached its max size.",
    ErrorCode.FENCED_INSTANCE_ID: "Another member took the group.instance.id over.",
    ErrorCode.OFFSET_OUT_OF_RANGE: "The requested offset is not within the range of offsets maintained by the server.",
    ErrorCode.MESSAGE_TOO_LARGE: "The request included a message larger than the max message size the server will accept.",
    ErrorCode.RECORD_LIST_TOO_LARGE: "The request included message batch larger than the configured segment size on the server.",
    ErrorCode.NOT_ENOUGH_REPLICAS: "Messages are rejected since there are fewer in-sync replicas than required.",
    ErrorCode.REQUEST_TIMED_OUT: "The request timed out.",
    ErrorCode.INVALID_RECORD: "This record has failed the validation on the broker and hence will be rejected.",
    ErrorCode.INVALID_TIMESTAMP: "The timestamp of the message is out of acceptable range.",
    ErrorCode.TRANSACTIONAL_ID_NOT_FOUND: "The transactionalId could not be found.",
    ErrorCode.INVALID_PRODUCER_EPOCH: "Producer attempted to produce with an old epoch.",
    ErrorCode.TRANSACTION_COORDINATOR_FENCED: "The partition has a marker of a later coordinator epoch.",
    ErrorCode.INVALID_REGULAR_EXPRESSION: "The regular expression is not valid.",
    ErrorCode.TOPIC_AUTHORIZATION_FAILED: "Topic authorization failed.",
    ErrorCode.GROUP_AUTHORIZATION_FAILED: "Group authorization failed.",
    ErrorCode.CLUSTER_AUTHORIZATION_FAILED: "Cluster authorization failed.",
    ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED: "Transactional Id authorization failed.",
}


class Failure(Exception):
    """An expected failure of a command. Its message says what failed and, if possible, how to fix it."""


class UsageError(Failure):
    """The options contradict each other, are not understood, or are not supported."""


class Unavailable(Failure):
    """A broker cannot be reached, or did not respond in time."""


class Refused(Failure):
    """Authentication failed, because of a password or a certificate. It is never retried."""


def meaning(code: int, message: str | None = None) -> str:
    """Return the message for an error code: the broker's `message`, else the one in `MEANINGS`, else the code's name."""
    error = error_of(code)
    return message or MEANINGS.get(error, error.name)


def check(code: int, what: str = "", message: str | None = None) -> None:
    """Raise KafkaError unless `code` is NONE. `what` is the prefix of its message, such as `group 'x'`."""
    if code != ErrorCode.NONE:
        text = meaning(code, message)
        raise KafkaError(error_of(code), f"{what}: {text}" if what else text)
