"""Translates the errors of redis-py into those that a consumer understands: StoreFull and DependencyDown."""

from collections.abc import Iterator
from contextlib import contextmanager

from redis import RedisError
from redis.exceptions import ExecAbortError, OutOfMemoryError

from servicekit.consuming.positions import DependencyDown, StoreFull


@contextmanager
def guarded() -> Iterator[None]:
    """Raise StoreFull if Valkey refuses a write because it has reached `maxmemory`, and DependencyDown for its other errors."""
    try:
        yield
    except RedisError as error:
        if _is_out_of_memory(error):
            raise StoreFull from error
        raise DependencyDown(f"valkey: {error}") from error


def _is_out_of_memory(error: RedisError) -> bool:
    # Valkey checks its memory when it queues a transaction's commands, and again at EXEC. A refusal at EXEC has the error code
    # EXECABORT, and only its text has the cause. A refused command or script has the code OOM.
    if isinstance(error, ExecAbortError):
        return "because of: OOM " in str(error)
    return isinstance(error, OutOfMemoryError)
