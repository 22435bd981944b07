"""Translates the errors of redis-py into those that a consumer understands: StoreFull and DependencyDown."""

from collections.abc import Iterator
from contextlib import contextmanager

from redis import RedisError
from redis.exceptions import OutOfMemoryError

from servicekit.consuming.positions import DependencyDown, StoreFull


@contextmanager
def guarded() -> Iterator[None]:
    """Raise StoreFull if Valkey refuses a write because it has reached `maxmemory`, and DependencyDown for its other errors."""
    try:
        yield
    except RedisError as error:
        if isinstance(error, OutOfMemoryError):
            raise StoreFull from error
        raise DependencyDown(f"valkey: {error}") from error
