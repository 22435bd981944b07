"""The JSON files of kafka-reassign-partitions.sh: the topics to move, and the replicas of partitions."""

import json
from collections.abc import Mapping
from typing import Any

from tinykraft.cli.failures import UsageError
from tinykraft.cli.partitions_file import is_number, partitions_in, read_json
from tinykraft.cli.planner import Assignment
from tinykraft.cli.reassignments import joined, name_of

TOPICS_FORMAT = '{"version": 1, "topics": [{"topic": "foo"}]}'
FORMAT = '{"version": 1, "partitions": [{"topic": "foo", "partition": 1, "replicas": [1, 2, 3]}]}'
ANY_DIRECTORY = "any"
# The broker, the topic and the index of the partition.
Replica = tuple[int, str, int]


def read_topics(path: str) -> list[str]:
    """Raises UsageError if the file is malformed, or names a topic twice."""
    topics = _read(path).get("topics")
    if not isinstance(topics, list) or not all(isinstance(one, dict) and isinstance(one.get("topic"), str) for one in topics):
        raise UsageError(f"{path} is not of the form {TOPICS_FORMAT}")
    names = [one["topic"] for one in topics]
    if len(set(names)) < len(names):
        raise UsageError(f"{path} contains duplicate topics: {joined(sorted({one for one in names if names.count(one) > 1}))}")
    return names


def read_assignment(path: str) -> tuple[Assignment, dict[Replica, str]]:
    """The replicas, and the log directories of those that name one. Raises UsageError if the file is malformed."""
    assignment, directories = {}, {}
    for part in partitions_in(_read(path), path, FORMAT):
        key, replicas = (part["topic"], part["partition"]), part.get("replicas")
        if not isinstance(replicas, list) or not all(map(is_number, replicas)):
            raise UsageError(f"{path}: the replicas of {name_of(key)} are not a list of broker ids, as in {FORMAT}")
        named = part.get("log_dirs", [ANY_DIRECTORY] * len(replicas))
        if not isinstance(named, list) or len(named) != len(replicas) or not all(isinstance(one, str) for one in named):
            raise UsageError(f'{path}: the log_dirs of {name_of(key)} need a path or "{ANY_DIRECTORY}" for each replica')
        assignment[key] = tuple(replicas)
        directories.update({(broker, *key): one for broker, one in zip(replicas, named, strict=True) if one != ANY_DIRECTORY})
    return dict(sorted(assignment.items())), directories


def format_assignment(assignment: Assignment, directories: Mapping[Replica, str]) -> str:
    """One line that `read_assignment` accepts."""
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
