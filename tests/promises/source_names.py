"""Reads names from the source of a checkout without running it, so that it also works on an earlier release."""

import ast
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

SHELL_FILES = ("board", "docker-compose*.yml", "deploy/compose/*.yml", "deploy/**/*.sh")


def strings_read(root: Path) -> set[str]:
    """Return the strings and Django settings that the Python code uses.

    Comments and docstrings do not count, and neither do the keys that the code sets, as in the environment of a child process.
    """
    found = set()
    for path in (*root.glob("*/src/**/*.py"), *root.glob("*/*/src/**/*.py")):
        not_read = set()
        for node in ast.walk(ast.parse(path.read_bytes())):  # It yields a node before its children.
            match node:
                case ast.Expr(value=child) | ast.Subscript(slice=child, ctx=ast.Store()):
                    not_read.add(child)
                case ast.Dict(keys=keys):
                    not_read.update(keys)
                case ast.Constant(value=str(name)) | ast.Attribute(value=ast.Name("settings"), attr=name) if node not in not_read:
                    found.add(name)
    return found


def variables_expanded(root: Path) -> set[str]:
    """Return the variables that a shell script or a Compose file expands, outside its comments."""
    found = set()
    for path in (path for pattern in SHELL_FILES for path in root.glob(pattern)):
        code = re.sub(r"(?m)(^|\s)#.*", "", path.read_text("utf-8"))
        found.update(re.findall(r"\$\{?(\w+)", code))
    return found


def rendered_names(root: Path, name: str, members: list[str] | bool | None = None) -> Iterator[str]:
    """Yield the dotted names that `::: name` shows in the API reference: a module's public names, and their members.

    `members` is the option of mkdocstrings: a list of names, or whether all or none are shown. It applies only to the top level.
    """
    yield name
    if members is None:
        members = not _hides_unlisted_members(root)
    children = _children(root, name)
    if members is not True:
        public = members or []
    elif isinstance(exports := children.get("__all__"), ast.Assign):
        public = ast.literal_eval(exports.value)
    else:
        public = [child for child, node in children.items() if not isinstance(node, ast.ImportFrom)]
    for child in public:
        if not child.startswith("_") and child not in ("log", "Meta"):
            yield from rendered_names(root, f"{name}.{child}")


@cache
def _hides_unlisted_members(root: Path) -> bool:
    return 'filters: ["!.*"]' in (root / "mkdocs.yml").read_text("utf-8")


def is_defined(root: Path, name: str) -> bool:
    parent, _, last = name.rpartition(".")
    return _module_file(root, name) is not None or last in _children(root, parent)


def _module_file(root: Path, name: str) -> Path | None:
    paths = [
        source / name.replace(".", "/") for source in (root / "broker/src", root / "tests/support", *root.glob("libs/*/src"))
    ]
    files = [file for path in paths for file in (path.with_suffix(".py"), path / "__init__.py")]
    return next(filter(Path.exists, files), None)


@cache
def _children(root: Path, name: str) -> dict[str, ast.stmt]:
    """Return, by name, the definitions and imports in a module or a class. Anything else has none."""
    if file := _module_file(root, name):
        return dict(_definitions(ast.parse(file.read_bytes()).body))
    parent, _, last = name.rpartition(".")
    match _children(root, parent).get(last) if parent else None:
        case ast.ClassDef(body=body):
            return dict(_definitions(body))
        case ast.ImportFrom(module=module):
            return _children(root, f"{module}.{last}")
    return {}


def _definitions(body: list[ast.stmt]) -> Iterator[tuple[str, ast.stmt]]:
    for node in body:
        match node:
            case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name) | ast.ClassDef(name=name):
                yield name, node
            case ast.Assign(targets=[ast.Name(name)]) | ast.AnnAssign(target=ast.Name(name)):
                yield name, node
            case ast.ImportFrom(names=aliases):
                yield from ((alias.name, node) for alias in aliases)
            case ast.If():  # Lazy exports are imported under `if TYPE_CHECKING`.
                yield from _definitions(node.body)
