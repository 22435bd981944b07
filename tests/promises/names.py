"""Lists the import paths of a release, and finds those that a checkout no longer has.

`surface` pins the documented API with its signatures. This list is wider and shallower: every module, the public names that it
defines or re-exports, and the public members and fields of its classes, so that a move or a rename cannot forget its alias.
A new list leaves out the broker's internal modules. Those that an existing list has are still checked.

`./board release` runs `names.py CHECKOUT PYTHON`, which prints the list of a release.
"""

import ast
import importlib
import inspect
import json
import operator
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

# Maps a module to its names. A member of a class is listed as "Class.member".
Names = dict[str, list[str]]
# Each service is a Django project, and is imported in a process of its own. Everything else shares one process.
LIBRARIES = "libraries"
LIBRARY_APPS = [f"servicekit.{name}" for name in ("decisions", "ids", "inbox", "outbox", "posting")]


def defined_in(body: list[ast.stmt], *, in_class: bool = False) -> Iterator[str]:
    for node in body:
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            yield node.name
            if isinstance(node, ast.ClassDef) and not in_class:
                yield from (f"{node.name}.{member}" for member in defined_in(node.body, in_class=True))
        elif isinstance(node, ast.Assign | ast.AnnAssign) and (in_class or node.value is not None):
            yield from (name.id for name in ast.walk(node) if isinstance(name, ast.Name) and isinstance(name.ctx, ast.Store))


def reexported_in(body: list[ast.stmt]) -> Iterator[str]:
    """Yield the names in `__all__`, and those of `from module import name as name` (PEP 484)."""
    for node in body:
        if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == "__all__":
            yield from (item.value for item in ast.walk(node.value) if isinstance(item, ast.Constant))
        elif isinstance(node, ast.ImportFrom):
            yield from (imported.name for imported in node.names if imported.asname == imported.name)


def is_recorded(parts: list[str]) -> bool:
    """Return whether a release records the module with this path. docs/upgrading.md promises only `testing` of the broker."""
    is_private = any(part.startswith("_") or part == "migrations" for part in parts)
    is_inside_broker = parts[0] == "tinykraft" and parts[1:2] != ["testing"]
    return not (is_private or is_inside_broker)


def names_in(checkout: Path) -> dict[str, Names]:
    """Read the names from the source, by the process that imports them."""
    found: dict[str, Names] = {}
    for source in sorted([*checkout.glob("*/src"), *checkout.glob("*/*/src")]):
        process = source.parent.name if source.parent.parent.name == "services" else LIBRARIES
        for path in sorted(source.rglob("*.py")):
            parts = [part for part in path.relative_to(source).with_suffix("").parts if part != "__init__"]
            if is_recorded(parts):
                body = ast.parse(path.read_text("utf-8")).body
                names = {*defined_in(body), *reexported_in(body)} - {"log", "T"}
                public = sorted(name for name in names if not name.startswith("_") and "._" not in name)
                found.setdefault(process, {})[".".join(parts)] = public
    return found


def released() -> dict[str, Names]:
    """Return the names of all releases, by the process that imports them."""
    found: dict[str, Names] = {}
    for path in sorted(Path(__file__).with_name("testdata").glob("names-*.json")):
        for process, names in json.loads(path.read_text()).items():
            for module, listed in names.items():
                found.setdefault(process, {}).setdefault(module, []).extend(listed)
    return found


def service_environment(directory: Path) -> dict[str, str]:
    """Return the variables that a service's settings and its `wsgi.py` check on import, and write their files."""
    public_key = Ed25519PrivateKey.generate().public_key()
    (directory / "public.pem").write_bytes(public_key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo))
    (directory / "secret").write_text("signs nothing")
    return {
        "DATABASE_URL": f"sqlite:///{directory}/db",
        "DJANGO_SECRET_KEY_FILE": f"{directory}/secret",
        "TOKEN_PUBLIC_KEY_FILE": f"{directory}/public.pem",
        "VALKEY_URL": "redis://127.0.0.1:1/0",  # Nothing listens there. The default port may belong to another server.
    }


def missing(checkout: Path, python: str, process: str, names: Names) -> dict[str, str]:
    """Import the names with this interpreter. Return the error for each "module" or "module:name" that fails."""
    call = f"import runpy; runpy.run_path({__file__!r})['report']()"
    shell = [] if process == LIBRARIES else [str(checkout / "services" / process / "manage.py"), "shell", "--no-imports"]
    with tempfile.TemporaryDirectory() as directory:
        environment = service_environment(Path(directory))
        command, given = [python, *shell, "-c", call], json.dumps(names)
        done = subprocess.run(command, input=given, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout.splitlines()[-1])


def look_up(module: ModuleType, name: str) -> None:
    """Raise AttributeError unless the module has the name. A field without a default exists only as an annotation."""
    try:
        operator.attrgetter(name)(module)
    except AttributeError as error:
        if not any(error.name in inspect.get_annotations(base) for base in getattr(error.obj, "__mro__", ())):
            raise


def report() -> None:
    """The half of `missing` that runs in the other process."""
    import django
    from django.conf import settings

    if not settings.configured:
        settings.configure(INSTALLED_APPS=LIBRARY_APPS, PROJECTION=None)
        django.setup()
    errors = {}
    for module_name, names in json.load(sys.stdin).items():
        try:
            module = importlib.import_module(module_name)
        except (Exception, SystemExit) as error:  # noqa: BLE001 - any failure to import is what this reports
            errors[module_name] = repr(error)
            continue
        for name in names:
            try:
                look_up(module, name)
            except (AttributeError, ImportError) as error:
                errors[f"{module_name}:{name}"] = repr(error)
    print(json.dumps(errors))


def main(release: Path, python: str) -> None:
    """Print what the release adds to the lists of earlier ones, except for modules that cannot be imported on their own."""
    blocks = []
    for process, names in names_in(release).items():
        failed = missing(release, python, process, names)
        earlier, rows = released().get(process, {}), []
        for module, listed in names.items():
            added = [name for name in listed if f"{module}:{name}" not in failed and name not in earlier.get(module, ())]
            if module not in failed and (added or module not in earlier):
                rows.append(f"{json.dumps(module)}: {json.dumps(added)}")
        print(f"{process}: left out {[name for name in failed if ':' not in name]}", file=sys.stderr)
        blocks.append(f"{json.dumps(process)}: {{\n" + ",\n".join(rows) + "\n}")
    print("{\n" + ",\n".join(blocks) + "\n}")


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), sys.argv[2])
