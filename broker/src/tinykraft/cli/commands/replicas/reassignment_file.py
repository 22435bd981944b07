"""Reads and writes the JSON files of kafka-reassign-partitions.sh: the topics to move, and the replicas of partitions."""

import json
from collections.abc import Mapping
from typing import Any

from tinykraft.cli.balancing.planner import Assignment
from tinykraft.cli.client.reassignments import joined, name_of
from tinykraft.cli.commands.partitions_file import is_number, partitions_in, read_json
from tinykraft.cli.failures import UsageError

TOPICS_FORMAT = '{"version": 1, "topics": [{"topic": "foo"}]}'
FORMAT = '{"version": 1, "partitions": [{"topic": "foo", "partition": 1, "replicas": [1, 2, 3]}]}'
ANY_DIRECTORY = "any"
Replica = tuple[int, str, int]  # The broker, the topic and the index of the partition.


def read_topics(path: str) -> list[str]:
    """Return the topics of a --topics-to-move-json-file. Raises UsageError if it is malformed or names a topic twice."""
    topics = _read(path).get("topics")
    if not isinstance(topics, list) or not all(isinstance(part, dict) and isinstance(part.get("topic"), str) for part in topics):
        raise UsageError(f"{path} is not of the form {TOPICS_FORMAT}")
    names = [topic["topic"] for topic in topics]
    if len(set(names)) < len(names):
        raise UsageError(f"{path} contains duplicate topics: {joined(sorted({name for name in names if names.count(name) > 1}))}")
    return names


def read_assignment(path: str) -> tuple[Assignment, dict[Replica, str]]:
    """Return each partition's replicas, and the log directories that are named. Raises UsageError if the file is malformed."""
    assignment: Assignment = {}
    directories: dict[Replica, str] = {}
    for part in partitions_in(_read(path), path, FORMAT):
        key, replicas = (part["topic"], part["partition"]), part.get("replicas")
        if not isinstance(replicas, list) or not all(map(is_number, replicas)):
            raise UsageError(f"{path}: the replicas of {name_of(key)} are not a list of broker ids, as in {FORMAT}")
        named = part.get("log_dirs", [ANY_DIRECTORY] * len(replicas))
        if not isinstance(named, list) or len(named) != len(replicas) or not all(isinstance(name, str) for name in named):
            raise UsageError(f'{path}: the log_dirs of {name_of(key)} need a path or "{ANY_DIRECTORY}" for each replica')
        assignment[key] = tuple(replicas)
        directories |= {(broker, *key): name for broker, name in zip(replicas, named, strict=True) if name != ANY_DIRECTORY}
    return dict(sorted(assignment.items())), directories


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
