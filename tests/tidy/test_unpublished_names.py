"""No message or page tells anybody to install one of our distributions by name.

They are not published, so an installer would fetch whatever a stranger has put at the index under that name (ADR 0037).
"""

import re
import tomllib

import pytest
from board_cli.services import ROOT
from source_tree import contents

FILES = sorted(path for path in contents(ROOT) if path.is_file() and "tests" not in path.relative_to(ROOT).parts)
TEXT_SUFFIXES = {"", ".cmd", ".html", ".js", ".md", ".po", ".py", ".sh", ".toml", ".tpl", ".txt", ".yaml", ".yml"}
NAMES = [tomllib.loads(path.read_text("utf-8"))["project"]["name"] for path in FILES if path.name == "pyproject.toml"]
# To an installer, a hyphen and an underscore are the same.
OUR_NAME = "(?:" + "|".join(name.replace("-", "[-_]") for name in NAMES) + ")"
ADVICE = re.compile(
    rf"""
    (?<![\w/.-]) {OUR_NAME} \[ [a-z]              # A name with an extra, unless it ends a path.
    |
    \b (?:
        (?: pip[3x]?\ install | uv\ add | poetry\ add | pdm\ add )
        (?: \ [^\s`;&|]+ )*?                      # Options and other packages may come first.
        | install | uvx | pipx\ run | --from | --with
    )
    \ [`'"]? {OUR_NAME}
    (?! [\w/-] | \ @ )                            # It does not begin a file's name, and no address follows.
    """,
    re.VERBOSE | re.IGNORECASE,
)


@pytest.mark.parametrize(
    ("text", "is_advice"),
    [
        ("needs the extra `tinykraft[tls]`", True),
        ("Install tinykraft.", True),
        ("pip install -U pytest 'board_servicekit>=1'", True),
        ("uvx tinykraft-board up", True),
        ("pip install './broker[tls]' && tinykraft start", False),
        ("pip install tinykraft-1.0.0-py3-none-any.whl", False),
        ("uv add 'tinykraft @ git+URL'", False),
    ],
)
def test_a_name_is_told_from_a_path_or_an_address(text: str, is_advice: bool) -> None:
    assert bool(ADVICE.search(text)) == is_advice


@pytest.mark.ci
def test_nothing_advises_to_install_one_of_our_names() -> None:
    found = []
    for path in FILES:
        if path.suffix in TEXT_SUFFIXES:
            found += [f"{path.relative_to(ROOT)}: {advice}" for advice in ADVICE.findall(path.read_text("utf-8", "replace"))]
    assert found == []
