"""The public surface of a checkout, and whether it keeps what a release promised.

`./board release` runs `surface.py CHECKOUT PYTHON`, which prints the snapshot of a release, and adds that release to RELEASES.
A committed snapshot is never changed: a later release adds its own, which has only the entries that are new or different.
"""

import ast
import json
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import yaml

Facts = dict[str, Any]
Surface = dict[str, Facts]
PROBES = Path(__file__).with_name("probes.py").resolve()
# The releases that have a snapshot, by commit or tag, oldest first.
RELEASES = (
    "7c3e7dc",
    "b15402b5",
    "35d5b0b1",
    "f227948e",
    "f55fae54",
    "97e3bcb6",
    "0c6841d5",
    "2446bea8",
    "b666e76e",
    "c7c52665",
    "7f84d1ba",
    "6741810c",
    "07838f83",
    "dfb49c31",
    "76574597",
    "v0.20.0",
    "ac382efe",
    "f20dd711",
    "ca077edd",
    "v1.3.0",
    "v1.4.0",
)
TIMEOUT_SECONDS = 120
VARIABLE = (
    r"(?:BOARD|BROKER_LOG|DJANGO|INBOX|KAFKA|OTEL|OUTBOX|TINYKRAFT|TOKEN|VALKEY)_[A-Z_]*[A-Z]|[A-Z_]+_URL"
    r"|ALLOWED_HOSTS|CLUSTER_ID|CONSUMER_STALL_SECONDS|LOG_LEVEL|PYTHON|READING_CHECKS"
)
# Who reads variables, and in which files.
READERS = {
    "board": ("board", "cli/src/**/*.py", "demo/src/**/*.py"),
    "compose": ("docker-compose.yml", "deploy/compose/*.yml"),
    "services": ("libs/servicekit/src/**/*.py", "libs/events/src/**/*.py", "services/*/src/**/*.py"),
    "tinykraft": ("broker/src/**/*.py",),
}


def promised() -> dict[str, Surface]:
    """Return everything that was promised up to each release."""
    surfaces: dict[str, Surface] = {}
    surface: Surface = {}
    for release in RELEASES:
        snapshot = json.loads((PROBES.parent / "testdata" / f"surface-{release}.json").read_text())
        surfaces[release] = surface = surface | snapshot
    return surfaces


def surface_of(checkout: Path, python: str, *, own: bool = False) -> Surface:
    """What the checkout offers. `own`: only what it promises, for a snapshot."""
    call = f"import runpy; runpy.run_path({str(PROBES)!r})['report']({{}}, {own})"
    services = sorted(checkout.glob("services/*/manage.py"))
    commands = [[python, "-c", call.format(["commands", "control_api", "plugin", "python"])]]
    commands += [[python, str(manage), "shell", "--no-imports", "-c", call.format(["service"])] for manage in services]
    with ThreadPoolExecutor(2) as pool:
        found = {key: facts for part in pool.map(_probe, commands) for key, facts in part.items()}
    return dict(sorted((found | variables(checkout) | chart_values(checkout)).items()))


def _probe(command: list[str]) -> Surface:
    with tempfile.TemporaryDirectory() as directory:
        environment = {"DATABASE_URL": f"sqlite:///{directory}/db", "DJANGO_SECRET_KEY_FILE": f"{directory}/secret"}
        Path(directory, "secret").write_text("signs nothing")
        done = subprocess.run(
            command, cwd=directory, env=environment, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False
        )
    assert done.returncode == 0, done.stderr
    return dict(json.loads(done.stdout))


def variables(checkout: Path) -> Surface:
    """The environment variables that the code names, as a string of Python or in an expansion of the shell."""
    found: Surface = {}
    for reader, patterns in READERS.items():
        for path in (path for pattern in patterns for path in checkout.glob(pattern)):
            # In a Compose file every name in capitals is one that the user may set.
            names = "[A-Z][A-Z0-9_]*" if reader == "compose" else VARIABLE
            pattern = f'"({names})"' if path.suffix == ".py" else rf"(?<!\$)\$\{{({names})\b"
            found |= {f"variable {reader} > {name}": {} for name in re.findall(pattern, path.read_text(encoding="utf-8"))}
    return found


def chart_values(checkout: Path) -> Surface:
    """The names of the Helm chart's values, if the checkout has a chart."""

    def paths(prefix: str, values: Any) -> Iterator[str]:
        for name, inner in values.items() if isinstance(values, dict) else ():
            yield f"{prefix} > {name}"
            yield from paths(f"{prefix} > {name}", inner)

    files = checkout.glob("deploy/helm/board/values.yaml")
    return {key: {} for file in files for key in paths("chart", yaml.safe_load(file.read_text(encoding="utf-8")))}


def _takes_the_same_calls(old: str, new: str) -> bool:
    """Whether every call that the first signature takes means the same to the second."""
    before, after = (ast.parse(f"def f{text}: ...").body[0].args for text in (old, new))
    places, new_places = ([one.arg for one in (*side.posonlyargs, *side.args)] for side in (before, after))
    named, new_named = ({one.arg for one in (*side.args, *side.kwonlyargs)} for side in (before, after))
    return (
        new_places[: len(places)] == places
        and named <= new_named
        and _required(after) <= _required(before)
        and (before.vararg is None or (after.vararg is not None and new_places == places))
        and (before.kwarg is None or after.kwarg is not None)
    )


def _required(side: ast.arguments) -> set[str]:
    places = [*side.posonlyargs, *side.args]
    named = [one for one, default in zip(side.kwonlyargs, side.kw_defaults, strict=True) if default is None]
    return {one.arg for one in (*places[: len(places) - len(side.defaults)], *named)}


def _not_above(old: Any, new: Any) -> bool:
    return new is None or (old is not None and new <= old)


def _not_below(old: Any, new: Any) -> bool:
    return new is None or (old is not None and new >= old)


def _not_fewer(old: Any, new: Any) -> bool:
    return new is None or (old is not None and set(old) <= set(new))


def _adds_alternatives(old: str, new: str) -> bool:
    """Whether `new` is the pattern `old` with further alternatives, at its end or in a last group such as `(pdf|zip)$`."""
    ends_with_group = re.search(r"\([\w\[\]|]+\)\$$", old) is not None
    longer_group = re.escape(old.removesuffix(")$")) + r"\|[\w\[\]|]+\)\$"
    return new.startswith(f"{old}|") or (ends_with_group and re.fullmatch(longer_group, new) is not None)


# Fact -> whether its new value keeps the old one. None stands for a fact that is not stated.
KEEPS: dict[str, Callable[[Any, Any], bool]] = {
    "required": _not_above,
    "always": lambda old, new: bool(new) or not old,
    "gives": lambda old, new: not old or (bool(new) and set(new) <= set(old)),
    # Whether one pattern includes another cannot be told here, unless it only adds alternatives.
    "pattern": lambda old, new: new in (None, old) or (old is not None and _adds_alternatives(old, new)),
    "default": lambda old, new: old in (None, new),
    "parameters": lambda old, new: old is None or (new is not None and _takes_the_same_calls(old, new)),
    **dict.fromkeys(("takes", "choices", "values"), _not_fewer),
    **dict.fromkeys(("minimum", "minLength", "minItems"), _not_above),
    **dict.fromkeys(("maximum", "maxLength", "maxItems"), _not_below),
}
# A limit on a type that was not taken before narrows nothing.
LIMITED = {
    **dict.fromkeys(("minimum", "maximum"), ("integer", "number")),
    **dict.fromkeys(("minLength", "maxLength", "pattern"), ("string",)),
    **dict.fromkeys(("minItems", "maxItems"), ("array",)),
}


def breaks(snapshot: Surface, today: Surface) -> Iterator[str]:
    """A sentence for everything that was removed or narrowed."""
    for key, old in snapshot.items():
        if key not in today:
            yield f"{key}: removed"
            continue
        for fact in sorted(old.keys() | today[key].keys()):
            before, after = old.get(fact), today[key].get(fact)
            applies = fact not in LIMITED or any(one in old["takes"] for one in LIMITED[fact])
            if applies and not KEEPS[fact](before, after):
                yield f"{key}: {fact} was {before}, and is {after}"
    for key, facts in today.items():
        if key not in snapshot and facts.get("required") and key.rpartition(" > ")[0] in snapshot:
            yield f"{key}: new, and required"


if __name__ == "__main__":
    entries = surface_of(Path(sys.argv[1]).resolve(), sys.argv[2], own=True)
    earlier = promised()[RELEASES[-1]]
    rows = [f"{json.dumps(key)}: {json.dumps(facts)}" for key, facts in entries.items() if earlier.get(key) != facts]
    print("{\n" + ",\n".join(rows) + "\n}")
