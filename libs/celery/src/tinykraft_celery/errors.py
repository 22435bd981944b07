"""What can go wrong, sorted by what the caller can do about it: wait, or change something."""

from tinykraft_wire.client.retriable import RETRIABLE, error_of
from tinykraft_wire.protocol.errors import ErrorCode


class TransportError(Exception):
    """The base of this package's errors."""


class Unavailable(TransportError):
    """A broker is down, slow or not the right one. Trying again may work."""


class Refused(TransportError):
    """Trying again will not work. The message names the fix."""


class BadOption(Refused, ValueError):
    """The URL or an option is wrong."""


class NoShareGroups(Refused):
    """The cluster is too old for this transport, or its share groups are turned off."""


class NotAllowed(Refused):
    """An ACL is missing."""


class TaskTooLarge(Refused):
    """The task was not sent."""


_DENIED = (ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.GROUP_AUTHORIZATION_FAILED, ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
_PASSING = RETRIABLE | {
    ErrorCode.UNKNOWN_SERVER_ERROR,
    ErrorCode.SHARE_SESSION_NOT_FOUND,
    ErrorCode.INVALID_SHARE_SESSION_EPOCH,
    ErrorCode.FENCED_STATE_EPOCH,
}
_FIXES = {
    ErrorCode.GROUP_MAX_SIZE_REACHED: "run fewer workers, or raise group.share.max.size on the brokers",
    ErrorCode.SHARE_SESSION_LIMIT_REACHED: "raise group.share.max.share.sessions on the brokers",
    ErrorCode.INVALID_REPLICATION_FACTOR: "lower the option replication_factor",
    ErrorCode.GROUP_ID_NOT_FOUND: "if a group of another type has this name, delete it or choose another namespace",
}


def check(code: int, operation: str, resource: str, detail: str | None = None) -> None:
    """Raise for an error code. `operation` and `resource` are those of the ACL that the request needs: "Read", "topic orders"."""
    if not code:
        return
    error = error_of(code)
    text = f"{operation} on {resource}: {error.name}" + (f" ({detail})" if detail else "")
    if error in _PASSING:
        raise Unavailable(text)
    if error in _DENIED:
        raise NotAllowed(f"{text}; give this user an ACL that allows it (README of tinykraft-celery, 'Permissions')")
    if error in (ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE):
        fix = "raise max.message.bytes of all the queue's topics with `tinykraft-celery 'URL?max_task_bytes=N' create QUEUE`"
        raise TaskTooLarge(f"{text}; pass a reference in place of the data, or {fix}")
    raise Refused(f"{text}; {_FIXES[error]}" if error in _FIXES else text)
