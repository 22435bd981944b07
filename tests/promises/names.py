"""Lists the import paths of a release, and finds those that a checkout no longer has.

`surface` pins the documented API with its signatures. This list is wider and shallower: every module, its public names and the
public members of its classes, so that a move or a rename cannot forget its alias. To write the list of a release:

    .venv/bin/python tests/promises/names.py ../release > tests/promises/testdata/names-COMMIT.json
"""

import ast
import importlib
import json
import operator
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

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
        elif isinstance(node, ast.Assign | ast.AnnAssign) and node.value is not None:
            yield from (one.id for one in ast.walk(node) if isinstance(one, ast.Name) and isinstance(one.ctx, ast.Store))


def names_in(checkout: Path) -> dict[str, Names]:
    """Read the names from the source, by the process that imports them."""
    found: dict[str, Names] = {}
    for source in sorted([*checkout.glob("*/src"), *checkout.glob("*/*/src")]):
        process = source.parent.name if source.parent.parent.name == "services" else LIBRARIES
        for path in sorted(source.rglob("*.py")):
            parts = [part for part in path.relative_to(source).with_suffix("").parts if part != "__init__"]
            if not any(part.startswith("_") or part == "migrations" for part in parts):
                names = set(defined_in(ast.parse(path.read_text("utf-8")).body)) - {"log", "T"}
                public = sorted(name for name in names if not name.startswith("_") and "._" not in name)
                found.setdefault(process, {})[".".join(parts)] = public
    return found


def released() -> dict[str, Names]:
    """Return the names of all releases, by the process that imports them."""
    found: dict[str, Names] = {}
    for path in sorted(Path(__file__).with_name("testdata").glob("names-*.json")):
        for process, names in json.loads(path.read_text() or "{}").items():  # the shell has just emptied the new list
            for module, listed in names.items():
                found.setdefault(process, {}).setdefault(module, []).extend(listed)
    return found


def missing(checkout: Path, python: str, process: str, names: Names) -> dict[str, str]:
    """Import the names with this interpreter. Return the error for each "module" or "module:name" that fails."""
    call = f"import runpy; runpy.run_path({__file__!r})['report']()"
    shell = [] if process == LIBRARIES else [str(checkout / "services" / process / "manage.py"), "shell", "--no-imports"]
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "secret").write_text("signs nothing")
        environment = {"DATABASE_URL": f"sqlite:///{directory}/db", "DJANGO_SECRET_KEY_FILE": f"{directory}/secret"}
        command, given = [python, *shell, "-c", call], json.dumps(names)
        done = subprocess.run(command, input=given, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout.splitlines()[-1])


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
        except Exception as error:  # noqa: BLE001 - any failure to import is what this reports
            errors[module_name] = repr(error)
            continue
        for name in names:
            try:
                operator.attrgetter(name)(module)
            except (AttributeError, ImportError) as error:
                errors[f"{module_name}:{name}"] = repr(error)
    print(json.dumps(errors))


def main(release: Path) -> None:
    """Print what the release adds to the lists of earlier ones, except for modules that cannot be imported on their own."""
    blocks = []
    for process, names in names_in(release).items():
        failed = missing(release, str(release / ".venv/bin/python"), process, names)
        earlier, rows = released().get(process, {}), []
        for module, listed in names.items():
            added = [name for name in listed if f"{module}:{name}" not in failed and name not in earlier.get(module, ())]
            if module not in failed and (added or module not in earlier):
                rows.append(f"{json.dumps(module)}: {json.dumps(added)}")
        print(f"{process}: left out {[name for name in failed if ':' not in name]}", file=sys.stderr)
        blocks.append(f"{json.dumps(process)}: {{\n" + ",\n".join(rows) + "\n}")
    print("{\n" + ",\n".join(blocks) + "\n}")


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
