"""Checks that the shell commands in the Markdown files have no comments, so that they can be pasted on a Mac.

An interactive zsh, the default shell of macOS, does not know comments by default. It passes their words to the command as
arguments, and runs what follows a semicolon or stands in backquotes.
"""

import re

from board_cli.services import ROOT
from source_tree import contents

SHELL_BLOCK = re.compile(r"^ *```(?:sh|bash|zsh|shell|console)\n(.*?)^ *```$", re.DOTALL | re.MULTILINE)
QUOTED = re.compile(r"""'[^']*'|"[^"]*\"""")


def commented_lines(text):
    lines = "".join(SHELL_BLOCK.findall(text)).splitlines()
    return [line.strip() for line in lines if re.search(r"(^|\s)#", QUOTED.sub("''", line))]


def test_no_shell_block_has_a_comment():
    pages = [path for path in contents(ROOT) if path.suffix == ".md"]
    assert ROOT / "README.md" in pages
    assert {page: lines for page in pages if (lines := commented_lines(page.read_text("utf-8")))} == {}


def test_comments_are_told_from_other_number_signs():
    harmless = "# Title\n```python\nx = 1  # one\n```\n```sh\npip install URL#subdirectory=broker\necho 'a # b' \"c # d\"\n```\n"
    assert commented_lines(f"{harmless}   ```bash\n   # first\n   ls  # it's all\n   ```\n") == ["# first", "ls  # it's all"]
