"""The transport's exceptions. `Unavailable` is worth a retry; `Refused` and its subclasses need a change first."""

from tinykraft_wire.client.retriable import RETRIABLE, error_of
from tinykraft_wire.protocol.errors import ErrorCode


class TransportError(Exception):
    """The base of this package's errors."""


class Unavailable(TransportError):
    """A transient failure: a broker is down, slow, or no longer the leader or coordinator. A retry may succeed."""


class Refused(TransportError):
    """A permanent failure, which a retry will not fix. The message names the cause and, if it is known, the remedy."""


class BadOption(Refused, ValueError):
    """The URL or an option is wrong."""


class NoShareGroups(Refused):
    """The cluster is too old for this transport, or its share groups are turned off."""


class NotAllowed(Refused):
    """The cluster denied a request, because the user lacks an ACL."""


class TaskTooLarge(Refused):
    """A task exceeds the size limit, and was not sent."""


_DENIED = (ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.GROUP_AUTHORIZATION_FAILED, ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
_TRANSIENT = RETRIABLE | {
    ErrorCode.UNKNOWN_SERVER_ERROR,
    ErrorCode.SHARE_SESSION_NOT_FOUND,
    ErrorCode.INVALID_SHARE_SESSION_EPOCH,
    ErrorCode.FENCED_STATE_EPOCH,
}
_FIXES = {
    ErrorCode.GROUP_MAX_SIZE_REACHED: "run fewer workers, or raise group.share.max.size on the brokers",
    ErrorCode.SHARE_SESSION_LIMIT_REACHED: "raise group.share.max.share.sessions on the brokers",
    ErrorCode.INVALID_REPLICATION_FACTOR: "lower the option replication_factor",
    ErrorCode.POLICY_VIOLATION: "if the cluster demands a limited retention, set the option retention_days",
    ErrorCode.GROUP_ID_NOT_FOUND: "if a group of another type has this name, delete it or choose another namespace",
}


def check(code: int, operation: str, resource: str, detail: str | None = None) -> None:
    """Raise the exception that belongs to a Kafka error code, or do nothing if the code is 0.

    The message has the broker's `detail`, and the required ACL as `operation` ("Read") and `resource` ("topic orders").
    """
    if not code:
        return
    error = error_of(code)
    text = f"{operation} on {resource}: {error.name}" + (f" ({detail})" if detail else "")
    if error in _TRANSIENT:
        raise Unavailable(text)
    if error in _DENIED:
        raise NotAllowed(f"{text}; give this user an ACL that allows it (docs/celery.md, 'Permissions')")
    if error in (ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE):
        fix = "raise max.message.bytes of all the queue's topics with `tinykraft-celery 'URL?max_task_bytes=N' create QUEUE`"
        raise TaskTooLarge(f"{text}; pass a reference in place of the data, or {fix}")
    raise Refused(f"{text}; {_FIXES[error]}" if error in _FIXES else text)
