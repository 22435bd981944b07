"""Tests that commands read UTF-8 files with comments in any encoding, and with Unicode spaces pasted from web pages.

The Korean and German words are only samples of non-ASCII text.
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


def test_every_file_format_is_read_as_editors_save_it(saved: Callable[[str], str]) -> None:
    assert read_properties(saved(PROPERTIES)) == {"node.id": "7", "listeners": "PLAINTEXT://:1,CONTROLLER://:2"}
    assert load_config(saved("node.id=7\n# 설정, größer\n"), []).node_id == 7
    partitions = '{"partitions": [\n  {"topic": "t", "partition": 1}\n]}\n'
    assert read_partitions(saved(partitions), "") == [{"topic": "t", "partition": 1}]
    # The CSV file of `consumer-groups --reset-offsets` (topic, partition, offset), read for the group "g".
    assert read_plan(saved("t,0,5\nt, 1, 6,\n,,\n"), ["g"]) == {"g": {("t", 0): 5, ("t", 1): 6}}


@pytest.mark.parametrize("encoding", ["latin-1", "cp949"])
@pytest.mark.parametrize(
    ("text", "line"), [("# ß\r\na=1\r\npassword=Straße\r\n", 3), ("a=1\npassword=a\\\n  #Straße\n", 3), ("#Straße\n", 1)]
)
def test_value_that_is_not_utf_8_is_refused_with_its_line(tmp_path: Path, text: str, line: int, encoding: str) -> None:
    file = tmp_path / "file"
    file.write_bytes(text.encode(encoding))
    with pytest.raises(ConfigError) as caught:
        load_config(str(file), [])
    assert str(caught.value) == f"cannot read {file}: line {line} is not UTF-8; save the file as UTF-8"


def test_password_file_that_is_not_utf_8_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "password").write_bytes("Straße".encode("latin-1"))
    monkeypatch.setenv("KAFKA_SSL_KEY_CREDENTIALS", str(tmp_path / "password"))
    with pytest.raises(ConfigError, match="password: line 1 is not UTF-8"):
        load_config(None, [])


def test_escaped_space_is_kept_as_a_value(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("key.separator=\\  \na=1\n")
    assert read_properties(str(tmp_path / "file")) == {"key.separator": " ", "a": "1"}


@pytest.mark.parametrize(("first", "second"), [("utf-8", "utf-16-le"), ("utf-8-sig", "utf-16"), ("utf-16", "utf-8")])
@pytest.mark.parametrize("added", ["num.partitions=3\r\n", "listeners = A://:1\n"])
def test_lines_that_a_shell_appended_in_another_encoding_are_refused(tmp_path: Path, first: str, second: str, added: str) -> None:
    """As `>>` of Windows PowerShell does to a file in UTF-8, and that of other shells to one in UTF-16."""
    (tmp_path / "file").write_bytes(PROPERTIES.encode(first) + added.encode(second))
    with pytest.raises(ConfigError, match=r"line \d is UTF-16, .* save the file as UTF-8"):
        load_config(str(tmp_path / "file"), [])


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be", "utf-32"])
def test_utf_16_is_refused_with_the_remedy(tmp_path: Path, encoding: str) -> None:
    (tmp_path / "file").write_bytes(PROPERTIES.encode(encoding))
    with pytest.raises(ConfigError, match=r"line 1 is UTF-16, .* save the file as UTF-8"):
        load_config(str(tmp_path / "file"), [])
