"""Pauses garbage collection during the imports of a broker process, which take most of its startup time (docs/adr/0109).

This affects the whole interpreter, so only tinykraft's entry points use it, and never code that others import.
"""

import gc
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def fast_imports() -> Iterator[None]:
    """Disable the garbage collector inside this context, and then exclude all existing objects from later collections."""
    gc.disable()
    try:
        yield
    finally:
        # Modules live as long as the process, so visiting them would find no garbage.
        gc.freeze()
        gc.enable()
