"""Compares the board's public OpenAPI document with that of the last release, `testdata/openapi.json`.

`./board release` runs this file, and stores the document that it prints. It fails on a break that the changelog does not name.
"""

import json
import math
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from board_cli.services import SERVICES
from release_history import unreleased_notes

Json = dict[str, Any]
# An operation such as "POST /v1/articles", and then the names that lead to one of its parameters, statuses or fields.
Place = tuple[str, ...]
RELEASED = Path(__file__).with_name("testdata") / "openapi.json"
TIMEOUT_SECONDS = 120
# The limits of a request, each with the type to which it applies.
LOWER_LIMITS = {"minimum": "number", "minLength": "string", "minItems": "array"}
UPPER_LIMITS = {"maximum": "number", "maxLength": "string", "maxItems": "array"}
JOIN = """
import json, sys
from board_web.forum.api_docs import joining
from board_web.gateway.routing import routes
print(json.dumps(joining.join(routes.services(), json.load(sys.stdin))))
"""


def public_document() -> Json:
    """Return the paths and components that a board of this checkout serves at /api/openapi.json."""
    with tempfile.NamedTemporaryFile("w") as secret:
        print("signs nothing", file=secret, flush=True)
        environment = {"DATABASE_URL": "sqlite:////dev/null", "DJANGO_SECRET_KEY_FILE": secret.name}

        def manage(service: str, *words: str, given: str = "") -> Json:
            command = [sys.executable, SERVICES[service].directory / "manage.py", *words]
            return json.loads(subprocess.check_output(command, env=environment, input=given, text=True, timeout=TIMEOUT_SECONDS))

        documents = {name: manage(name, "spectacular", "--format", "openapi-json") for name in SERVICES}
        return manage("web", "shell", "--no-imports", "--command", JOIN, given=json.dumps(documents))


@dataclass(frozen=True)
class Value:
    """Something that a request or a response has. Its schema is merged with the schemas that it is made of."""

    is_request: bool
    is_required: bool
    types: set[str]
    schema: Json


def values(document: Json) -> Iterator[tuple[Place, Value]]:
    """Yield the operations, parameters, statuses and fields of a document."""

    def parts(schema: Json) -> Iterator[Json]:
        yield schema
        if "$ref" in schema:
            yield from parts(document["components"]["schemas"][schema["$ref"].rpartition("/")[2]])
        for inner in (*schema.get("allOf", ()), *schema.get("oneOf", ()), *schema.get("anyOf", ())):
            if inner.keys() != {"required"}:  # An alternative of this form requires a field only in some cases.
                yield from parts(inner)

    def walk(place: Place, schema: Json, is_request: bool, is_required: bool) -> Iterator[tuple[Place, Value]]:
        found = list(parts(schema))
        merged = {name: value for part in found for name, value in part.items()}
        types = {part["type"] for part in found if "type" in part} | ({"null"} if merged.get("nullable") else set())
        yield place, Value(is_request, is_required, types, merged)
        for part in found:
            for name, inner in part.get("properties", {}).items():
                yield from walk((*place, name), inner, is_request, name in part.get("required", ()))
            if "items" in part:
                yield from walk((*place, "items"), part["items"], is_request, False)

    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            name = f"{method.upper()} {path}"
            yield from walk((name,), {}, True, False)
            yield from walk((name, "Authorization"), {}, True, {} not in operation.get("security", [{}]))
            for parameter in operation.get("parameters", ()):
                place = (name, parameter["in"], parameter["name"])
                yield from walk(place, parameter["schema"], True, parameter.get("required", False))
            for status, body in {"body": operation.get("requestBody", {}), **operation["responses"]}.items():
                schemas = [content["schema"] for content in body.get("content", {}).values()]
                yield from walk((name, status), {"anyOf": schemas}, status == "body", body.get("required", False))


def request_breaks(old: Value, new: Value) -> Iterator[str]:
    """Patterns are not compared, because their texts do not tell whether one accepts all that the other does."""
    if new.is_required and not old.is_required:
        yield "is now required"
    if new.types and not old.types <= new.types:
        yield f"accepts only {sorted(new.types)}"
    if "enum" in new.schema and not ("enum" in old.schema and set(old.schema["enum"]) <= set(new.schema["enum"])):
        yield f"accepts only {new.schema['enum']}"
    if "default" in old.schema and old.schema["default"] != new.schema.get("default"):
        yield "has another default"
    # A limit on a type that was refused before narrows nothing.
    accepted = {"number" if name == "integer" else name for name in old.types}
    for limit, kind in LOWER_LIMITS.items():
        if kind in accepted and new.schema.get(limit, -math.inf) > old.schema.get(limit, -math.inf):
            yield f"has a higher {limit}"
    for limit, kind in UPPER_LIMITS.items():
        if kind in accepted and new.schema.get(limit, math.inf) < old.schema.get(limit, math.inf):
            yield f"has a lower {limit}"


def response_breaks(old: Value, new: Value) -> Iterator[str]:
    if old.is_required and not new.is_required:
        yield "may now be absent"
    if old.types and not (new.types and new.types <= old.types):
        yield f"now has the types {sorted(new.types)}"


def breaks(released: Json, today: Json) -> Iterator[tuple[Place, str]]:
    """Yield what a client of the released document would miss. The parts of something removed or new are left out."""
    before, after = dict(values(released)), dict(values(today))
    added, removed = after.keys() - before.keys(), before.keys() - after.keys()
    for place, old in before.items():
        if place not in removed:
            compare = request_breaks if old.is_request else response_breaks
            yield from ((place, problem) for problem in compare(old, after[place]))
        elif place[:1] == place or not {place[:1], place[:-1]} & removed:
            yield place, "is removed"
    for place in added:
        if after[place].is_request and after[place].is_required and not {place[:1], place[:-1]} & added:
            yield place, "is new and required"


def unannounced(released: Json, today: Json, notes: str) -> list[str]:
    """Describe the breaks for which no list item or table row of the notes has both the operation and the name, as code."""
    entries = re.split(r"\n(?=\s*[-|#])", notes)
    named = [set(re.findall(r"`([^`]+)`", entry)) for entry in entries]
    return sorted(
        f"{' > '.join(place)} {problem}"
        for place, problem in breaks(released, today)
        if not any({place[0], place[-1]} <= names for names in named)
    )


def require_compatible(today: Json) -> None:
    found = unannounced(json.loads(RELEASED.read_bytes()), today, unreleased_notes())
    assert not found, "\n".join(["Undo these breaks, or name them in CHANGELOG.md (see docs/releasing.md):", *found])


if __name__ == "__main__":
    document = public_document()
    require_compatible(document)
    print(json.dumps(document))
