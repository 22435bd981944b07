"""A build step of the browser playground: compiles the simulated cluster and the standard library to two archives of bytecode.

It runs inside Pyodide, started by `pack.mjs`, because bytecode depends on the Python version. To keep the page small, it first
exercises every feature, and then packs only the standard library modules that were imported.
"""

import ast
import io
import itertools
import sys
import zipfile
from collections.abc import Callable
from importlib._bootstrap_external import _code_to_hash_pyc  # type: ignore[attr-defined]

from playground.stories import STORIES
from playground.tab import Tab

from playground import examples, replay

LIBRARY, CLUSTER = "/lib/python314.zip", "/sources.zip"
# Modules that Pyodide imports dynamically, which are always packed.
ALWAYS = ("_pyodide/", "pyodide/", *(f"encodings/{name}." for name in ("__init__", "aliases", "utf_8", "latin_1", "ascii")))
# The page has neither an interactive console nor network access, so it needs these only if something imports them.
OPTIONAL = ("pyodide/console.", "pyodide/http/", "pyodide/_nodesock_transport.")
EXAMPLE = """
await create_topic("t")
print(await produce("t", "k", "v"), await read("t", 0))
1 / 0
"""
STEPS, STEP_NUMBERS = len(STORIES) + 4, itertools.count(1)


def begin_step(what: str) -> None:
    """Print a line that `parts.py` shows as the progress."""
    print(f"step {next(STEP_NUMBERS)} of {STEPS}: {what}", flush=True)  # noqa: T201 - Pyodide has no `Terminal`


def do_everything() -> None:
    """Exercise every feature of the page, so that all modules that it needs are imported."""
    begin_step("running an example")
    examples.run(EXAMPLE, 1)
    examples.run("this is no Python", 1)
    tab = Tab()
    tab.do("send", '["key", "text"]')
    for name in STORIES:
        begin_step(f"running the lesson {name}")
        tab.tell(name)
        while '"told": null' in tab.update():
            tab.advance(1000, float("inf"))
    begin_step("replaying a simulation")
    replay.replay("cluster-disk", 1, None, lambda now_ms: None)


def loaded() -> set[str]:
    """Return the paths of the imported standard library modules within the library's archive."""
    origins = [getattr(getattr(module, "__spec__", None), "origin", None) or "" for module in list(sys.modules.values())]
    return {origin.removeprefix(f"{LIBRARY}/") for origin in origins if origin.startswith(f"{LIBRARY}/")}


class WithoutHints(ast.NodeTransformer):
    """Strips annotations from functions to save space. Those of dataclass fields are needed at run time, and stay."""

    def visit_arg(self, node: ast.arg) -> ast.arg:
        node.annotation = None
        return node

    def visit_FunctionDef(self, node: ast.FunctionDef) -> ast.AST:
        node.returns = None
        return self.generic_visit(node)


def without_columns(tree: ast.Module) -> ast.Module:
    """Strip column numbers, which compress badly. Tracebacks use them only to underline source, which the page lacks."""
    for node in ast.walk(tree):
        if hasattr(node, "col_offset"):
            vars(node).update(col_offset=-1, end_col_offset=-1, end_lineno=vars(node)["lineno"])
    return tree


def without_lines(tree: ast.Module) -> ast.Module:
    """Put all code on line 1, which shrinks the line tables. The page shows no line of the standard library."""
    for node in ast.walk(tree):
        if hasattr(node, "lineno"):
            vars(node).update(lineno=1, end_lineno=1)
    return tree


def compiled(name: str, source: bytes, *, keeps_lines: bool = True) -> bytes:
    """Compile a module to a .pyc. It has an unchecked hash instead of a timestamp, so that builds are reproducible."""
    tree = without_columns(WithoutHints().visit(ast.parse(source, name)))
    if not keeps_lines:
        tree = without_lines(tree)
    code = compile(tree, name, "exec", dont_inherit=True, optimize=2)
    return bytes(_code_to_hash_pyc(code, b"\0" * 8, False))


def pack(path: str, is_wanted: Callable[[str], bool] = lambda name: True) -> bytes:
    """Return a zip of an archive's modules as bytecode. It is uncompressed, as a web server or gzip compresses it better."""
    packed = io.BytesIO()
    with zipfile.ZipFile(path) as sources, zipfile.ZipFile(packed, "w", zipfile.ZIP_STORED) as archive:
        for name in sorted(sources.namelist()):
            if name.endswith(".py") and is_wanted(name):
                bytecode = compiled(name, sources.read(name), keeps_lines=path != LIBRARY)
                archive.writestr(zipfile.ZipInfo(f"{name}c", (2020, 1, 1, 0, 0, 0)), bytecode)
    return packed.getvalue()


def main() -> dict[str, bytes]:
    do_everything()
    used = loaded()
    begin_step("compiling the standard library")
    library = pack(LIBRARY, lambda name: name in used or (name.startswith(ALWAYS) and not name.startswith(OPTIONAL)))
    begin_step("compiling the brokers")
    return {"library.zip": library, "cluster.zip": pack(CLUSTER)}
