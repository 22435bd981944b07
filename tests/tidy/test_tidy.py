"""The style rules that ruff and import-linter lack: function length, import cycles, and some of the broker's I/O.

`./board check` runs this file. The broker must run in a deterministic simulation, so only the modules in `SEAM` may touch the
outside world. ruff rejects the modules for that (TID251); the tests here add `open`, `asyncio` and coroutines.
The list of exceptions to the length limit is empty and must stay so.
"""

import ast
import os
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from graphlib import CycleError, TopologicalSorter
from pathlib import Path

import pytest
from syntax_trees import statements

ROOT = Path(__file__).resolve().parents[2]
FUNCTION_LINES_MAX = 60
BROKER_PACKAGES = ("broker/src/tinykraft", "libs/wire/src/tinykraft_wire")
SOURCE_DIRECTORIES = ("broker", "libs", "services", "cli", "simulation", "playground", "bench", "tools", "tests", "examples")

# Functions over FUNCTION_LINES_MAX lines: none.
LONG_FUNCTIONS: frozenset[str] = frozenset()

# The seam between the broker and the real world, as prefixes of paths: the files and directories that ruff exempts from TID251.
EXEMPTIONS = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["tool"]["ruff"]["lint"]["extend-per-file-ignores"]
SEAM = tuple(pattern.removesuffix("*") for pattern, rules in EXEMPTIONS.items() if "TID251" in rules)
# `asyncio` for its protocol and transport base classes alone, which bring no loop and no time with them.
PROTOCOL_CLASSES_ONLY = frozenset({"BufferedProtocol", "Protocol", "BaseProtocol", "Transport", "BaseTransport"})


def sources() -> list[Path]:
    found = [path for name in SOURCE_DIRECTORIES for path in sorted((ROOT / name).rglob("*.py"))]
    return [path for path in found if ".egg-info" not in relative(path) and "/build/" not in relative(path)]


def broker_sources() -> list[Path]:
    """Return the files of the broker and of the wire library that it is built on."""
    return [path for package in BROKER_PACKAGES for path in sorted((ROOT / package).rglob("*.py"))]


def simulated_sources() -> list[Path]:
    """Return the broker's files that must not touch the outside world."""
    return [path for path in broker_sources() if not relative(path).startswith(SEAM)]


def relative(path: Path) -> str:
    return path.relative_to(ROOT).as_posix()


@dataclass(frozen=True)
class Outline:
    """What the tests of all sources need of a file. Keeping its whole syntax tree would take far more memory."""

    # The name and the number of lines of each function.
    functions: list[tuple[str, int]]
    coroutines: list[str]
    imports: list[ast.Import | ast.ImportFrom]


@cache
def outline(source: str) -> Outline:
    tree = ast.parse(source)
    nodes = list(statements(tree))
    functions = [node for node in nodes if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)]
    return Outline(
        functions=[(node.name, (node.end_lineno or node.lineno) - node.lineno + 1) for node in functions],
        coroutines=[node.name for node in functions if isinstance(node, ast.AsyncFunctionDef)],
        imports=[node for node in nodes if isinstance(node, ast.Import | ast.ImportFrom)],
    )


def test_source_files_are_found() -> None:
    assert 20 < len(simulated_sources()) < len(broker_sources())
    assert len(sources()) > 60


def test_no_function_is_longer_than_60_lines() -> None:
    long_functions = set()
    for path in sources():
        for name, lines in outline(path.read_text()).functions:
            if lines > FUNCTION_LINES_MAX:
                long_functions.add(f"{relative(path)}:{name}")
    assert long_functions == LONG_FUNCTIONS


def test_no_files_import_each_other() -> None:
    """import-linter's `acyclic_siblings` is another rule: it compares packages, and cannot read tests/ or tools/."""
    imports = import_graph(sources(), ROOT)
    # Imports are followed within a member, between members, and in a Django project.
    connections = ROOT / "broker/src/tinykraft/server/connections"
    assert connections / "connection.py" in imports[connections / "acceptor.py"]
    assert ROOT / "libs/wire/src/tinykraft_wire/protocol/errors.py" in imports[ROOT / "broker/src/tinykraft/raft/core.py"]
    assert any(path.is_relative_to(ROOT / "services") for found in imports.values() for path in found)
    cycle = " -> ".join(relative(path) for path in import_cycle(imports))
    assert not cycle, f"{cycle}: join these files, or give one of them what it needs instead of the other"


@pytest.mark.parametrize(
    "back",
    [
        "import shop.a",
        "from shop import a",
        "from shop.a import name",
        "from .. import a",
        "from ..a import name",
        "if TYPE_CHECKING:\n    from shop.a import name",
        "def later():\n    from shop.a import name",
    ],
)
@pytest.mark.parametrize("directory", ["member/src", "services/shop"])
def test_a_cycle_is_found_however_it_is_written(tmp_path: Path, directory: str, back: str) -> None:
    package = tmp_path / directory / "shop"
    (package / "inner").mkdir(parents=True)
    texts = {"__init__.py": "", "a.py": "from shop import b", "b.py": "import os, shop.inner.c", "inner/c.py": ""}
    for name, text in texts.items():
        (package / name).write_text(text)
    paths = [package / name for name in texts]
    assert import_cycle(import_graph(paths, tmp_path)) == []
    (package / "inner/c.py").write_text(back)
    assert {path.name for path in import_cycle(import_graph(paths, tmp_path))} == {"a.py", "b.py", "c.py"}


def import_cycle(imports: dict[Path, set[Path]]) -> list[Path]:
    """Files of which each imports the next, the first one again at the end; empty when there are none."""
    try:
        TopologicalSorter(imports).prepare()
    except CycleError as error:
        return error.args[1][::-1]
    return []


def import_graph(paths: list[Path], top: Path) -> dict[Path, set[Path]]:
    """Return the files that each file imports, anywhere in its text. If several have the imported name, the nearest counts."""
    parts = {path: module_parts(path, top) for path in paths}
    by_name: dict[str, list[Path]] = {}
    for path in paths:
        by_name.setdefault(".".join(parts[path]).removesuffix(".__init__"), []).append(path)
    graph: dict[Path, set[Path]] = {path: set() for path in paths}
    for path in paths:
        for module, name in imports_of(path.read_text(), parts[path][:-1]):
            # `from a import b` means the file of `a.b` if there is one.
            if found := by_name.get(f"{module}.{name}") or by_name.get(module):
                graph[path].add(max(found, key=lambda other: len(os.path.commonpath([path, other]))))
        graph[path].discard(path)
    return graph


def module_parts(path: Path, top: Path) -> tuple[str, ...]:
    """The dotted name of a file, from its outermost package on."""
    packages = [parent for parent in path.parents if parent.is_relative_to(top) and (parent / "__init__.py").exists()]
    return path.relative_to(packages[-1].parent if packages else path.parent).with_suffix("").parts


def imports_of(source: str, package: tuple[str, ...]) -> Iterator[tuple[str, str]]:
    """The absolute module and the name of each `from module import name`; the name is empty for `import module`."""
    for node in outline(source).imports:
        if isinstance(node, ast.Import):
            yield from ((alias.name, "") for alias in node.names)
        else:
            base = package[: len(package) + 1 - node.level] if node.level else ()
            module = ".".join(filter(None, (*base, node.module)))
            yield from ((module, alias.name) for alias in node.names)


def test_broker_opens_no_file_and_uses_no_event_loop_outside_the_designated_modules() -> None:
    found = [f"{relative(path)}: {use}" for path in simulated_sources() for use in uses_of_io(path.read_text())]
    assert found == [], "take a clock, storage or network as an argument instead"


def test_broker_has_no_coroutines_outside_the_designated_modules() -> None:
    """Coroutines would slow down the hot path, and would take scheduling away from the simulation."""
    assert [f"{relative(path)}:{name}" for path in simulated_sources() for name in outline(path.read_text()).coroutines] == []


def uses_of_io(source: str) -> list[str]:
    """Return the calls of the built-in `open`, and the names from asyncio other than PROTOCOL_CLASSES_ONLY."""
    if "open(" not in source and "asyncio" not in source:
        return []
    tree = ast.parse(source)
    calls = [node for node in ast.walk(tree) if isinstance(node, ast.Call) and isinstance(node.func, ast.Name)]
    opened = [f"open() in line {call.lineno}" for call in calls if call.func.id == "open"]
    return [*opened, *(f"asyncio.{name}" for name in sorted(asyncio_names(tree) - PROTOCOL_CLASSES_ONLY))]


def asyncio_names(tree: ast.Module) -> set[str]:
    """What a module takes from asyncio, by attribute or by import."""
    used = {
        node.attr
        for node in ast.walk(tree)
        if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name) and node.value.id == "asyncio"
    }
    for node in ast.walk(tree):
        if isinstance(node, ast.ImportFrom) and node.module == "asyncio":
            used |= {alias.name for alias in node.names}
    return used


def test_io_checks_detect_a_violation() -> None:
    bad = "import asyncio\nasync def wait():\n    await asyncio.sleep(1)\n    open('x')\n"
    assert (uses_of_io(bad), outline(bad).coroutines) == (["open() in line 4", "asyncio.sleep"], ["wait"])
    assert uses_of_io("from asyncio import Protocol, get_event_loop\nstorage.open('x')") == ["asyncio.get_event_loop"]


def committed_files() -> Iterator[Path]:
    """The files outside the directories that tools and boards make."""
    made = {".git", ".venv", "uv.lock", "build", "data", "dist"}
    for directory, directories, names in os.walk(ROOT):
        directories[:] = [name for name in directories if name not in made and not name.endswith(("cache", "cache__"))]
        yield from (path for name in names if name not in made and (path := Path(directory, name)).is_file())


def test_no_package_registry_host_is_committed() -> None:
    """Lock files and notes must not record where a package came from."""
    # The names are split so that this file does not match itself.
    hosts = ("pypi" + ".org", "pythonhosted" + ".org", "registry.npmjs" + ".org", "deb.debian" + ".org", "repo1.maven" + ".org")
    found = []
    for path in committed_files():
        if path.suffix in {".pyc", ".png", ".bin"} or ".egg-info" in str(path):
            continue
        text = path.read_text(errors="ignore")
        found += [f"{relative(path)}: {host}" for host in hosts if host in text]
    assert found == []
