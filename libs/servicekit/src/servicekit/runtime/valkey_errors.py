"""Tells an outage of Valkey, which callers wait out or work around, from an error that waiting does not mend.

An outage is a state of the server or the network. That includes a refused login, which lasts while a password is being changed,
and also fails every command. Any other error, such as WRONGTYPE, a failed script or a command that the ACL forbids, is a bug.
It is raised, or logged with its traceback where the caller must go on: in a background thread, or after a commit.
"""

import logging
import re

from redis import exceptions

_OUTAGE_CLASSES = (
    exceptions.ConnectionError,  # Also LOADING, a refused login, too many clients, and Sentinels that know no primary.
    exceptions.TimeoutError,
    exceptions.InvalidResponse,  # Something other than Valkey has answered, such as a proxy.
    exceptions.OutOfMemoryError,
    exceptions.ReadOnlyError,  # The server has become a replica.
    exceptions.MasterDownError,
    exceptions.LockError,  # A lock has expired, because Valkey or its holder has stalled.
)
# redis-py has no class for the first four codes, and leaves them in the message. UNBLOCKED ends a blocking command at a failover.
# The others have a class, except when Valkey refuses a transaction at EXEC.
_OUTAGE_CODES = frozenset({"BUSY", "MISCONF", "NOREPLICAS", "UNBLOCKED", "LOADING", "MASTERDOWN", "OOM", "READONLY"})
# What may precede the code: redis-py's quote of a pipeline's command, or Valkey's text for EXECABORT.
_PREAMBLE = re.compile(r"\A(Command # \d+ .* of pipeline caused error|Transaction discarded because of): ", re.DOTALL)


def is_outage(error: BaseException) -> bool:
    """Return whether this is an error of redis-py which says that Valkey is down, full or otherwise unable to serve."""
    return isinstance(error, _OUTAGE_CLASSES) or _code(error) in _OUTAGE_CODES


def is_out_of_memory(error: BaseException) -> bool:
    """Return whether Valkey has refused a write because it has reached `maxmemory`. That is one kind of outage."""
    return isinstance(error, exceptions.OutOfMemoryError) or _code(error) == "OOM"


def raise_unless_outage(error: BaseException) -> None:
    if not is_outage(error):
        raise error


def log_unless_outage(log: logging.Logger, message: str, error: BaseException) -> None:
    if not is_outage(error):
        log.error(message, exc_info=error)


def _code(error: BaseException) -> str | None:
    if not isinstance(error, exceptions.ResponseError):
        return None
    return _PREAMBLE.sub("", str(error)).partition(" ")[0]
