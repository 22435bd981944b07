"""An LRU cache for rendered texts. It is bounded by bytes, because users decide how large an entry is."""

import sys
import threading
from collections.abc import Callable, Hashable
from functools import wraps
from typing import ParamSpec, TypeVar

from cachetools import LRUCache, cached
from django.conf import settings
from servicekit.serving import process_count

P = ParamSpec("P")
Text = TypeVar("Text", bound=str)
# The cache's approximate overhead for one entry.
ENTRY_BYTES = 300
LOW_MEMORY_DIVISOR = 8  # Full caches would otherwise take a ninth of the smallest server.


def capacity(bytes_max: int) -> int:
    """Return the size of a cache in this process. The server's processes share `bytes_max`, down to the low-memory size."""
    return min(own_limit(bytes_max), bytes_max // min(process_count.read(), LOW_MEMORY_DIVISOR))


def own_limit(limit: int) -> int:
    """Return a limit that each process has in full, or a part of it in low-memory mode."""
    return limit // LOW_MEMORY_DIVISOR if settings.LOW_MEMORY else limit


def memoized(bytes_max: int) -> Callable[[Callable[P, Text]], Callable[P, Text]]:
    """Like `functools.lru_cache`, but results and arguments together take at most `capacity(bytes_max)`."""

    def decorate(function: Callable[P, Text]) -> Callable[P, Text]:
        if settings.DEBUG:  # A saved template must show at once.
            return function

        # cachetools measures only values, so each value carries a size that includes its key.
        @cached(LRUCache(capacity(bytes_max), getsizeof=lambda entry: entry[1]), lock=threading.Lock())
        def weighed(*args: P.args, **options: P.kwargs) -> tuple[Text, int]:
            result = function(*args, **options)
            return result, ENTRY_BYTES + _size((result, args, tuple(options.values())))

        @wraps(function)
        def call(*args: P.args, **options: P.kwargs) -> Text:
            return weighed(*args, **options)[0]

        return call

    return decorate


def _size(value: Hashable) -> int:
    return sys.getsizeof(value) + (sum(map(_size, value)) if isinstance(value, tuple) else 0)
