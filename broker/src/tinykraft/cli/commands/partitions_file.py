"""Reads the JSON files in which Kafka's tools list partitions: `{"partitions": [{"topic": "foo", "partition": 1, …}]}`."""

import json
from collections import Counter
from collections.abc import Sequence
from typing import Any

from tinykraft_wire.client.properties import BLANKS

from tinykraft.cli.failures import UsageError
from tinykraft.cli.files import read_text

WHOLE_NUMBER = "a whole number without quotes"
SHOWN_CHARACTERS_MAX = 60


def read_partitions(path: str, form: str, numbers: Sequence[str] = ("partition",)) -> list[dict[str, Any]]:
    """Return the partition objects of a file. Each has a "topic" and the integer fields named in `numbers`.

    Raises UsageError if the file cannot be read, names a partition twice, or is malformed. `form` is an example for the message.
    """
    return partitions_in(read_json(path), path, form, numbers)


def read_json(path: str) -> dict[str, Any]:
    """Return the JSON object in a file, or {} if it holds another type. Raises UsageError if it is not valid JSON."""
    try:
        # Pasted text can contain Unicode spaces, which JSON rejects. Topic names have no spaces, so replacing them is safe.
        found: Any = json.loads(read_text(path).translate(dict.fromkeys(map(ord, BLANKS), " ")))
    except (ValueError, RecursionError) as error:
        raise UsageError(f"{path} is not valid JSON: {error}") from error
    return found if isinstance(found, dict) else {}


def partitions_in(found: dict[str, Any], path: str, form: str, numbers: Sequence[str] = ("partition",)) -> list[dict[str, Any]]:
    """Like `read_partitions`, for the object that `read_json` has returned."""
    parts = entries_in(found, "partitions", path, form, numbers)
    named = Counter((part["topic"], part["partition"]) for part in parts)
    twice = [f"{topic}-{index}" for (topic, index), times in named.items() if times > 1]
    if twice:
        raise UsageError(f"{path} contains duplicate partitions: {', '.join(twice)}")
    return parts


def entries_in(found: dict[str, Any], name: str, path: str, form: str, numbers: Sequence[str] = ()) -> list[dict[str, Any]]:
    """Return the list `name`, whose objects have a "topic" and `numbers`. Raises UsageError, which names the invalid field."""

    def require(is_valid: bool, place: str, value: object, wanted: str) -> None:
        if not is_valid:
            raise UsageError(f"{path} is not of the form {form}: {describe_invalid(place, value, wanted)}")

    entries: Any = found.get(name)
    require(isinstance(entries, list), name, entries, "a list")
    for index, entry in enumerate(entries):
        place = f"{name}[{index}]"
        require(isinstance(entry, dict), place, entry, "an object")
        require(isinstance(entry.get("topic"), str), f"{place}.topic", entry.get("topic"), "a name in double quotes")
        for field in numbers:
            require(is_number(entry.get(field)), f"{place}.{field}", entry.get(field), WHOLE_NUMBER)
    return list(entries)


def describe_invalid(place: str, value: object, wanted: str) -> str:
    """Say what is at a place such as `partitions[2].topic`, and what belongs there. None stands for a missing value."""
    # Containers are only named, because they may be nested too deeply to be printed.
    shown = {type(None): "missing", list: "a list", dict: "an object"}.get(type(value)) or json.dumps(value, ensure_ascii=False)
    return f"{place} is {shown[:SHOWN_CHARACTERS_MAX]}, but must be {wanted}"


def is_number(value: object) -> bool:
    return isinstance(value, int) and not isinstance(value, bool)
