"""Translates the errors of redis-py into those that a consumer understands: StoreFull, DependencyDown and StoreBroken."""

from collections.abc import Iterator
from contextlib import contextmanager

from redis.exceptions import DataError, RedisError

from servicekit.consuming.positions import DependencyDown, StoreBroken, StoreFull
from servicekit.runtime.valkey_errors import is_out_of_memory, is_outage


@contextmanager
def guarded() -> Iterator[None]:
    """Raise StoreFull if Valkey has reached `maxmemory`, DependencyDown in another outage, and otherwise StoreBroken."""
    try:
        yield
    except DataError:
        raise  # redis-py cannot encode a value, and has sent nothing. That is a failure of the event's handler.
    except RedisError as error:
        if is_out_of_memory(error):
            raise StoreFull from error
        if is_outage(error):
            raise DependencyDown(f"valkey: {error}") from error
        raise StoreBroken(f"valkey: {error}; remove the cause, rebuild the projection and restart the worker") from error
