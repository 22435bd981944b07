"""The files and the readers that a line of JSON names."""

import json
from pathlib import Path
from typing import Any

import pytest
from board_web.club.importing import json_lines
from board_web.club.importing.message import Message
from board_web.club.importing.readers import require_no_more_readers
from django.core.management.base import CommandError
from servicekit.rest.neighbours import Neighbours


def parse(directory: Path, **fields: Any) -> Message:
    line = {"id": 1, "date": "2020-01-02T03:04:05Z", "markdown": True, **fields}
    return json_lines.parse(json.dumps(line).encode(), directory.resolve())


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("![map](map(1).jpg) map(1).jpg", "![map](attachment:0) map(1).jpg"),
        ('[a](<my notes.txt> "title")', '[a](attachment:1 "title")'),
        ("[![a](./map(1).jpg)](my%20notes.txt)", "[![a](attachment:0)](attachment:1)"),
        ("[a]: my%20notes.txt", "[a]: attachment:1"),
        ("[a](https://example.org/map(1).jpg)", "[a](https://example.org/map(1).jpg)"),
    ],
)
def test_link_to_one_of_the_files_names_its_position(tmp_path: Path, text: str, expected: str) -> None:
    names = ["map(1).jpg", "my notes.txt"]
    for name in names:
        (tmp_path / name).write_bytes(b"content")
    assert parse(tmp_path, text=text, files=["missing.txt", *names]).text == expected


def test_unusable_files_are_losses_without_paths_of_the_server(tmp_path: Path) -> None:
    directory = tmp_path / "archive"
    directory.mkdir()
    outside = tmp_path / "outside.txt"
    outside.write_bytes(b"content")
    (directory / "link.txt").symlink_to(outside)
    (directory / "loop.txt").symlink_to("loop.txt")
    paths = [str(outside), "../outside.txt", "link.txt", "loop.txt", "missing.txt", "x" * 300]
    message = parse(directory, files=paths)
    assert not message.files and len(message.losses) == len(paths)
    assert str(tmp_path) not in str(message.losses)


def test_line_with_unknown_readers_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="is not one of everybody, members, staff"):
        parse(tmp_path, readers="friends")


@pytest.mark.parametrize(
    ("site", "board", "allowed", "refused"),
    [
        ("everybody", "everybody", "everybody", "members"),
        ("everybody", "members", "members", "staff"),
        ("members", "everybody", "members", "staff"),
    ],
)
def test_board_with_more_readers_is_refused(monkeypatch, site: str, board: str, allowed: str, refused: str) -> None:
    monkeypatch.setattr(Neighbours, "get", lambda *_: {"site": site, "boards": {"1": board, "2": "staff"}})
    require_no_more_readers("1", allowed)
    require_no_more_readers("2", refused)
    with pytest.raises(CommandError, match=f"restrict it to {refused}"):
        require_no_more_readers("1", refused)


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"emptied": True}, True),
        ({"emptied": False}, False),
        ({}, True),
        ({"text": "typed"}, False),
        ({"verbatim": False}, False),
    ],
    ids=["emptied", "typed", "an earlier export", "with a text", "no export"],
)
def test_line_says_whether_its_post_is_emptied(tmp_path: Path, fields: dict[str, Any], expected: bool) -> None:
    assert parse(tmp_path, **{"title": "[deleted]", "verbatim": True} | fields).is_emptied is expected


def test_emptied_post_with_a_text_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match=r"emptied.*allows no text"):
        parse(tmp_path, title="[deleted]", verbatim=True, emptied=True, text="still here")
