"""The schemas that follow from today's types are compatible with those of every release, in both directions.

Today's consumers read events that a release wrote into the log, and a released consumer reads today's events during an upgrade.
Each validates the fields that it knows against its own schema. So a field may become neither narrower nor wider, and the only
compatible change is a new optional field. Anything else needs a new version with an upcaster.

`released/` has the schemas and samples of each release that changed any. A file there is never edited. `./board release` adds the
next one, which this file prints when it is run as a script.
"""

import json
from collections.abc import Iterator
from copy import deepcopy
from importlib.resources import files
from pathlib import Path
from typing import Any

import pytest
from board_events import catalog
from servicekit.envelope import decode

Schema = dict[str, Any]
RELEASES = {path.stem: json.loads(path.read_text("utf-8")) for path in sorted(Path(__file__).parent.glob("released/*.json"))}
# These keywords describe a value, and do not constrain it.
ANNOTATIONS = ("title", "description", "$comment", "examples", "deprecated")


def incompatibilities(released: Schema, today: Schema) -> Iterator[str]:
    """Yield a sentence for each difference that would make one side refuse the other's events."""
    for name, field in released["properties"].items():
        if name not in today["properties"]:
            yield f"{name} was removed"
        else:
            yield from (f"{name}: {change}" for change in changed_keywords(with_any_of(field), today["properties"][name]))
    before, after = set(released["required"]), set(today["required"])
    yield from (f"{name} is newly required" for name in sorted(after - before))
    yield from (f"{name} is no longer required" for name in sorted((before - after) & today["properties"].keys()))
    yield from changed_keywords(released, today, ignored=("properties", "required"))


def with_any_of(field: Schema) -> Schema:
    """Spell `"type": ["string", "null"]` with `anyOf`. That means the same, because the keywords for strings ignore null."""
    if field.get("type") != ["string", "null"]:
        return field
    assert field.keys() <= {"type", "format", "pattern", *ANNOTATIONS}
    string = {keyword: rule for keyword, rule in field.items() if keyword not in ANNOTATIONS} | {"type": "string"}
    return {"anyOf": [string, {"type": "null"}]}


def changed_keywords(released: Schema, today: Schema, ignored: tuple[str, ...] = ()) -> Iterator[str]:
    for keyword in sorted((released.keys() | today.keys()) - {*ANNOTATIONS, *ignored}):
        if released.get(keyword) != today.get(keyword):
            yield f"{keyword} was {released.get(keyword)}, and is {today.get(keyword)}"


@pytest.mark.parametrize("release", RELEASES)
def test_the_schemas_are_compatible_with_a_release(release: str) -> None:
    assert len(RELEASES[release]) >= 19
    found = []
    for name, frozen in RELEASES[release].items():
        event_type, _, version = name.rpartition(".v")
        found += [
            f"{name}: {problem}" for problem in incompatibilities(frozen["schema"], catalog.schema(event_type, int(version)))
        ]
    assert found == [], "add an optional field, or a new version with an upcaster: see libs/events/README.md"


@pytest.mark.parametrize("release", RELEASES)
def test_sample_events_of_a_release_still_decode(release: str) -> None:
    for frozen in RELEASES[release].values():
        sample = frozen["sample"]
        event = decode(json.dumps(sample).encode())
        assert event.dataversion == max(catalog.CATALOG[event.type].versions)
        assert event.dataversion > sample["dataversion"] or event.data == sample["data"]


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (lambda schema: schema["properties"].update(mood={"type": "string"}), []),
        (lambda schema: schema["properties"]["title"].update(description="One line."), []),
        (lambda schema: schema["required"].reverse(), []),
        (lambda schema: (schema["properties"].pop("title"), schema["required"].remove("title")), ["title was removed"]),
        (lambda schema: schema["properties"]["title"].update(maxLength=100), ["title: maxLength was 200, and is 100"]),
        (lambda schema: schema["properties"]["title"].update(maxLength=300), ["title: maxLength was 200, and is 300"]),
        (lambda schema: schema["properties"]["content"].update(minLength=1), ["content: minLength was None, and is 1"]),
        (lambda schema: schema["properties"]["version"].update(type="string"), ["version: type was integer, and is string"]),
        (lambda schema: (schema["properties"].update(mood={}), schema["required"].append("mood")), ["mood is newly required"]),
        (lambda schema: schema["required"].remove("title"), ["title is no longer required"]),
        (lambda schema: schema.update(maxProperties=3), ["maxProperties was None, and is 3"]),
    ],
)
def test_compatibility_check_reports_exactly_the_breaking_changes(change: Any, expected: list[str]) -> None:
    released = RELEASES["b15402b5"]["article.created.v1"]["schema"]
    today = deepcopy(released)
    change(today)
    assert list(incompatibilities(released, today)) == expected


if __name__ == "__main__":
    rows = []
    for file in sorted(files("board_events").joinpath("samples").iterdir(), key=lambda file: file.name):
        sample = json.loads(file.read_bytes())
        parts = {"schema": catalog.schema(sample["type"], sample["dataversion"]), "sample": sample}
        rows.append(f"{json.dumps(file.name.removesuffix('.json'))}: {json.dumps(parts, ensure_ascii=False)}")
    print("{\n" + ",\n".join(rows) + "\n}")
