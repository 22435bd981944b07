"""Tests the output and the error messages of `tinykraft delete-records` against a real broker."""

import json
from pathlib import Path

import pytest

from ...conftest import MakeTopic, Run


def written(tmp_path: Path, *parts: tuple[str, int, int]) -> str:
    """Write the command's JSON file for these (topic, partition, offset) triples, and return its path."""
    file = tmp_path / "offsets.json"
    partitions = [{"topic": topic, "partition": index, "offset": offset} for topic, index, offset in parts]
    file.write_text(json.dumps({"version": 1, "partitions": partitions}))
    return str(file)


def test_records_are_deleted_and_failed_partitions_are_reported(run: Run, make_topic: MakeTopic, tmp_path: Path) -> None:
    topic = make_topic()
    run("console-producer", "--topic", topic, stdin=b"a\nb\nc\n")
    found = run("delete-records", "--offset-json-file", written(tmp_path, (topic, 0, 2)))
    assert (found.status, found.err) == (0, "")
    assert found.lines == [
        "Executing records delete operation",
        "Records delete operation completed:",
        f"partition: {topic}-0 low_watermark: 2",
    ]
    assert run("get-offsets", "--topic", topic, "--time", "earliest").lines == [f"{topic}:0:2"]
    beyond = run("delete-records", "--offset-json-file", written(tmp_path, (topic, 0, 4)))
    text = "The requested offset is not within the range of offsets maintained by the server."
    assert (beyond.status, beyond.lines[-1]) == (0, f"partition: {topic}-0 error: {text}")
    # The offset -1 stands for the high watermark.
    all_of_it = run("delete-records", "--offset-json-file", written(tmp_path, (topic, 0, -1)))
    assert all_of_it.lines[-1] == f"partition: {topic}-0 low_watermark: 3"


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (None, "--offset-json-file is needed"),
        ('{"partitions": [{"topic": "t", "partition": 0}]}', "is not of the form"),
        ('{"partitions": [{"topic": "no-such-topic", "partition": 0, "offset": 0}]}', "no-such-topic"),
    ],
)
def test_invalid_input_gives_a_one_line_error(run: Run, tmp_path: Path, text: str | None, words: str) -> None:
    arguments = []
    if text is not None:
        (tmp_path / "offsets.json").write_text(text)
        arguments = ["--offset-json-file", str(tmp_path / "offsets.json")]
    found = run("delete-records", *arguments)
    assert found.status == 1
    assert words in found.err
    assert found.err.count("\n") == 1
