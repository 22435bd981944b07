"""Reads the JSON files in which Kafka's tools list partitions: `{"partitions": [{"topic": "foo", "partition": 1, …}]}`."""

import json
from collections import Counter
from collections.abc import Sequence
from typing import Any

from tinykraft_wire.client.properties import BLANKS

from tinykraft.cli.failures import UsageError
from tinykraft.cli.files import read_text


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
    parts = found.get("partitions")
    if not isinstance(parts, list) or not all(_is_partition(part, numbers) for part in parts):
        raise UsageError(f"{path} is not of the form {form}")
    named = Counter((part["topic"], part["partition"]) for part in parts)
    twice = [f"{topic}-{index}" for (topic, index), times in named.items() if times > 1]
    if twice:
        raise UsageError(f"{path} contains duplicate partitions: {', '.join(twice)}")
    return parts


def _is_partition(part: Any, numbers: Sequence[str]) -> bool:
    return isinstance(part, dict) and isinstance(part.get("topic"), str) and all(is_number(part.get(name)) for name in numbers)


def is_number(value: object) -> bool:
    return isinstance(value, int) and not isinstance(value, bool)
