"""Tests that commands read files in the encodings of Windows editors, and with Unicode spaces pasted from web pages.

The Korean, German and Chinese words are only samples of non-ASCII text.
"""

from collections.abc import Callable
from pathlib import Path

import pytest
from tinykraft.cli.commands.groups.groups_reset import read_plan
from tinykraft.cli.commands.node.start import load_config
from tinykraft.cli.commands.partitions_file import read_partitions
from tinykraft.cli.options import read_properties
from tinykraft.config import ConfigError

Save = Callable[[str], bytes]
# The ways in which an editor may save a text. A "mark" is a byte order mark.
SAVED: dict[str, Save] = {
    "utf-8 with a mark": lambda text: text.encode("utf-8-sig"),
    "utf-16": lambda text: text.encode("utf-16"),
    "utf-16-be with a mark": lambda text: f"\ufeff{text}".encode("utf-16-be"),
    "utf-16-le": lambda text: text.encode("utf-16-le"),
    "utf-16-be": lambda text: text.encode("utf-16-be"),
    "utf-32": lambda text: text.encode("utf-32"),
    "cp949": lambda text: text.encode("cp949", "replace"),
    "latin-1": lambda text: text.encode("latin-1", "replace"),
    "crlf": lambda text: text.replace("\n", "\r\n").encode(),
    "cr": lambda text: text.replace("\n", "\r").encode(),
    "trailing blanks": lambda text: text.replace("\n", " \t\n").encode(),
    "no-break spaces": lambda text: text.replace(" ", "\xa0").replace("\n", "\xa0\n\xa0").encode(),
    "zero-width spaces": lambda text: text.replace("\n", "\u200b\n\ufeff").encode(),
}
PROPERTIES = "# 가장 작은 설정, größer\nnode.id = 7\nlisteners=PLAINTEXT://:1,\\\n  CONTROLLER://:2\n"


@pytest.fixture(params=SAVED)
def saved(request: pytest.FixtureRequest, tmp_path: Path) -> Callable[[str], str]:
    """A function that saves a text in one of the ways of `SAVED`, and returns the file's path."""

    def save(text: str) -> str:
        (tmp_path / "file").write_bytes(SAVED[request.param](text))
        return str(tmp_path / "file")

    return save


def test_every_file_format_is_read_in_every_encoding(saved: Callable[[str], str], caplog: pytest.LogCaptureFixture) -> None:
    assert read_properties(saved(PROPERTIES)) == {"node.id": "7", "listeners": "PLAINTEXT://:1,CONTROLLER://:2"}
    assert load_config(saved("node.id=7\n# 설정, größer\n"), []).node_id == 7
    partitions = '{"partitions": [\n  {"topic": "t", "partition": 1}\n]}\n'
    assert read_partitions(saved(partitions), "") == [{"topic": "t", "partition": 1}]
    # The CSV file of `consumer-groups --reset-offsets` (topic, partition, offset), read for the group "g".
    assert read_plan(saved("t,0,5\nt, 1, 6,\n,,\n"), ["g"]) == {"g": {("t", 0): 5, ("t", 1): 6}}
    assert caplog.messages == []


def test_invalid_utf_8_is_read_as_latin_1_with_a_warning(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    file = tmp_path / "file"
    file.write_bytes("a=서울\n".encode() + "b=Zürich\n".encode("latin-1"))
    assert read_properties(str(file)) == {"a": "서울", "b": "Zürich"}
    assert caplog.messages == [f"{file}, line 2 is not UTF-8 and is read as Latin-1; if that is wrong, save it as UTF-8"]


def test_escaped_space_is_kept_as_a_value(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("key.separator=\\  \na=1\n")
    assert read_properties(str(tmp_path / "file")) == {"key.separator": " ", "a": "1"}


@pytest.mark.parametrize(("first", "second"), [("utf-8", "utf-16-le"), ("utf-8-sig", "utf-16"), ("utf-16", "utf-8")])
@pytest.mark.parametrize("added", ["num.partitions=3\r\n", "listeners = A://:1\n"])
def test_lines_that_a_shell_appended_in_another_encoding_are_refused(tmp_path: Path, first: str, second: str, added: str) -> None:
    """As `>>` of Windows PowerShell does to a file in UTF-8, and that of other shells to one in UTF-16."""
    (tmp_path / "file").write_bytes(PROPERTIES.encode(first) + added.encode(second))
    with pytest.raises(ConfigError, match="mixes UTF-16 with another encoding; save it as UTF-8"):
        load_config(str(tmp_path / "file"), [])


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be"])
def test_chinese_in_utf_16_is_not_taken_for_another_encoding(tmp_path: Path, encoding: str) -> None:
    (tmp_path / "file").write_bytes("# 数据条数=100\r\nnum.partitions=3\r\n".encode(encoding))
    assert read_properties(str(tmp_path / "file")) == {"num.partitions": "3"}
