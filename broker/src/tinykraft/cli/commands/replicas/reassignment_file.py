"""Reads and writes the JSON files of kafka-reassign-partitions.sh: the topics to move, and the replicas of partitions."""

import json
from collections.abc import Callable, Mapping
from typing import Any

from tinykraft.cli.balancing.planner import Assignment
from tinykraft.cli.client.reassignments import joined, name_of
from tinykraft.cli.commands.partitions_file import WHOLE_NUMBER, describe_invalid, entries_in, is_number, partitions_in, read_json
from tinykraft.cli.failures import UsageError

TOPICS_FORMAT = '{"version": 1, "topics": [{"topic": "foo"}]}'
FORMAT = '{"version": 1, "partitions": [{"topic": "foo", "partition": 1, "replicas": [1, 2, 3]}]}'
ANY_DIRECTORY = "any"
Replica = tuple[int, str, int]  # The broker, the topic and the index of the partition.


def read_topics(path: str) -> list[str]:
    """Return the topics of a --topics-to-move-json-file. Raises UsageError if it is malformed or names a topic twice."""
    names = [entry["topic"] for entry in entries_in(_read(path), "topics", path, TOPICS_FORMAT)]
    if len(set(names)) < len(names):
        raise UsageError(f"{path} contains duplicate topics: {joined(sorted({name for name in names if names.count(name) > 1}))}")
    return names


def read_assignment(path: str) -> tuple[Assignment, dict[Replica, str]]:
    """Return each partition's replicas, and the log directories that are named. Raises UsageError if the file is malformed."""
    assignment: Assignment = {}
    directories: dict[Replica, str] = {}
    for index, part in enumerate(partitions_in(_read(path), path, FORMAT)):
        key, place = (part["topic"], part["partition"]), f"partitions[{index}]"
        if problem := _list_problem(f"{place}.replicas", part.get("replicas"), is_number, WHOLE_NUMBER):
            raise UsageError(f"{path}: the replicas of {name_of(key)} are not a list of broker ids: {problem}")
        replicas = part["replicas"]
        named = part.get("log_dirs", [ANY_DIRECTORY] * len(replicas))
        problem = _list_problem(f"{place}.log_dirs", named, lambda name: isinstance(name, str), "a text in double quotes")
        if problem or len(named) != len(replicas):
            problem = problem or f"{place}.log_dirs has {len(named)} for {len(replicas)}"
            raise UsageError(
                f'{path}: the log_dirs of {name_of(key)} need a path or "{ANY_DIRECTORY}" for each replica: {problem}'
            )
        assignment[key] = tuple(replicas)
        directories |= {(broker, *key): name for broker, name in zip(replicas, named, strict=True) if name != ANY_DIRECTORY}
    return dict(sorted(assignment.items())), directories


def _list_problem(place: str, items: object, is_valid: Callable[[object], bool], wanted: str) -> str:
    """Describe the first invalid item of a list, or return "" if there is none."""
    if not isinstance(items, list):
        return describe_invalid(place, items, "a list")
    return next((describe_invalid(f"{place}[{at}]", item, wanted) for at, item in enumerate(items) if not is_valid(item)), "")


def format_assignment(assignment: Assignment, directories: Mapping[Replica, str]) -> str:
    """Return the assignment as one line of JSON that `read_assignment` accepts."""
    partitions = [
        {
            "topic": topic,
            "partition": index,
            "replicas": replicas,
            "log_dirs": [directories.get((broker, topic, index), ANY_DIRECTORY) for broker in replicas],
        }
        for (topic, index), replicas in sorted(assignment.items())
    ]
    return json.dumps({"version": 1, "partitions": partitions}, separators=(",", ":"))


def _read(path: str) -> dict[str, Any]:
    found = read_json(path)
    if found.get("version", 1) != 1:
        raise UsageError(f"{path} has version {found['version']!r}, and only 1 is supported")
    return found
