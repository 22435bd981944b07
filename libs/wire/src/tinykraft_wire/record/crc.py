"""CRC-32C (Castagnoli), by the processor's own instruction: the checksum of batches and of producer snapshots."""

import importlib
from collections.abc import Callable
from importlib.machinery import PathFinder
from importlib.util import find_spec, module_from_spec
from types import ModuleType

Buffer = bytes | bytearray | memoryview


def _library() -> ModuleType:
    """Return the extension module of the package `crc32c`, or the package itself if it has another layout.

    The package's `__init__` reads its own version with `importlib.metadata`. That imports forty modules, `email` and `zipfile`
    among them, and would add a tenth to the start of a broker (docs/adr/0109).
    """
    package = find_spec("crc32c")
    directories = package.submodule_search_locations if package else None
    spec = PathFinder.find_spec("crc32c._crc32c", directories) if directories else None
    if spec is not None and spec.loader is not None:
        extension = module_from_spec(spec)
        spec.loader.exec_module(extension)
        if hasattr(extension, "crc32c"):
            return extension
    return importlib.import_module("crc32c")


# crc32c(data, value_so_far=0)
crc32c: Callable[..., int] = _library().crc32c
