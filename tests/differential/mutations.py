"""Changes one field of a valid request. The fields and their possible changes follow from the message's declaration."""

import uuid
from collections.abc import Collection, Iterator
from copy import deepcopy
from random import Random
from typing import Any

from differential.messages import Values, completed, fields, inner
from tinykraft_wire.protocol.message import Struct
from tinykraft_wire.protocol.types import Field

MAXIMUM = {f"int{bits}": 2 ** (bits - 1) - 1 for bits in (8, 16, 32, 64)} | {"uint16": 2**16 - 1, "uint32": 2**32 - 1}
UNKNOWN_ID = str(uuid.UUID(int=2**100))
UNKNOWN_NUMBER = 2**30 + 99


def mutate(
    cls: type[Struct], values: Values, version: int, random: Random, keep: Collection[str], only: Collection[str] = ()
) -> str:
    """Change `values` in place, and say how. The fields that `keep` names stay as they are, with all that they contain.

    With `name[]`, a list keeps its length and order, but its elements can change.
    If `only` has paths, one of those is changed or none.
    """
    places = [place for place in _places(cls, values, version, keep, "") if not only or place[0] in only]
    if not places:
        return ""
    path, holder, field = random.choice(places)
    key: Any = field.name
    value = holder[key]
    if field.kind in ("array", "records"):
        if value and isinstance(inner(field), str) and random.random() < 0.5:
            holder, key = value, random.randrange(len(value))
            changes = _of_scalar(field.element, holder[key])
        else:
            changes = _of_list(inner(field), value or [], version)
    else:
        changes = _of_scalar(field.kind, value) if isinstance(field.kind, str) else {"empty": completed(field.kind, {}, version)}
    if key == field.name and version in field.nullable:
        changes["null"] = None
    names = [name for name, changed in changes.items() if changed != holder[key]]
    if not names:
        return ""
    name = random.choice(names)
    holder[key] = changes[name]
    return f"{path}: {name}"


def _places(cls: Any, values: Values, version: int, keep: Collection[str], prefix: str) -> Iterator[tuple[str, Values, Field]]:
    for field in fields(cls, version):
        if field.name not in keep:
            value = values[field.name]
            if f"{field.name}[]" not in keep:
                yield prefix + field.name, values, field
            for part in value if isinstance(value, list) else [value]:
                if isinstance(part, dict):
                    yield from _places(inner(field), part, version, keep, f"{prefix}{field.name}.")


def _of_list(kind: Any, value: list[Any], version: int) -> Values:
    added = _of_scalar(kind, None)["unknown"] if isinstance(kind, str) else completed(kind, {}, version)
    return {"empty": [], "repeated": value + deepcopy(value[:1]), "out of order": value[::-1], "unknown": [*value, added]}


def _of_scalar(kind: str, value: Any) -> Values:
    if kind in MAXIMUM:
        changes = {"zero": 0, "negative": -1, "very negative": -7, "maximum": MAXIMUM[kind]}
        # A symbol such as <producer_id 3> has no neighbours: they would be the ids of other sequences.
        if not isinstance(value, int):
            return {"negative": -1, "maximum": MAXIMUM[kind], "unknown": min(UNKNOWN_NUMBER, MAXIMUM[kind])}
        changes |= {"stale": value - 1, "ahead": min(value + 1, MAXIMUM[kind])}
        return {name: number for name, number in changes.items() if number >= 0 or not kind.startswith("u")}
    return {
        "boolean": {"flipped": not value},
        "float64": {"zero": 0.0, "negative": -1.0, "maximum": 1e308, "fraction": 0.5},
        "string": {"empty": "", "unknown": "~unknown", "long": "~" + "x" * 300, "illegal": "~a b/é"},
        "bytes": {"empty": "", "unknown": "\x00\x7funknown"},
        "uuid": {"zero": str(uuid.UUID(int=0)), "unknown": UNKNOWN_ID},
    }[kind]
