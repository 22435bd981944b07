"""Chooses the form of `record_walk`: the extension module that the installation compiled from it, or else the source (ADR 0162).

The extension's name contains a checksum of its sources. After an edit no module has the new name, so the edited source runs.
TINYKRAFT_COMPILED=0 always chooses the source.
"""

import importlib
import os
import zlib
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING

__all__ = ["FORM", "IS_COMPILED", "load_compiled", "record_walk"]


def _compiled_name() -> str:
    """Return the name that libs/wire/compile_walk.py gives to the compiled form of the present sources."""
    directory = Path(__file__).parent
    sources = (directory / "record_walk.py").read_bytes() + (directory / "record_walk.pxd").read_bytes()
    checksum = zlib.crc32(sources.replace(b"\r\n", b"\n"))
    return f"_tinykraft_record_walk_{checksum:08x}"


def _import_compiled() -> tuple[ModuleType | None, str]:
    """Return the compiled form if there is one that works, and a description for the log."""
    try:
        return importlib.import_module(_compiled_name()), "compiled"
    except (ModuleNotFoundError, OSError):  # A program that is frozen or zipped has no source files.
        return None, "interpreted, which is slower; it is new or edited, or a C compiler or Python's headers are missing"
    except Exception as error:  # noqa: BLE001 - The source works, whatever is wrong with the extension.
        return None, f"interpreted, because its compiled form does not load: {error}"


def load_compiled() -> ModuleType | None:
    """Return the compiled form, whatever TINYKRAFT_COMPILED says, or None if there is none that works."""
    module, _ = _import_compiled()
    return module


def _choose() -> tuple[ModuleType | None, str]:
    if os.environ.get("TINYKRAFT_COMPILED") == "0":
        return None, "interpreted, because TINYKRAFT_COMPILED is 0"
    return _import_compiled()


_compiled, FORM = _choose()
IS_COMPILED = _compiled is not None

if TYPE_CHECKING or not IS_COMPILED:
    from tinykraft.log import record_walk
else:
    record_walk = _compiled
