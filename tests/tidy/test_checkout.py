"""Checks that Git gives the same files on every system. Git for Windows makes no symbolic links, and ends lines with CRLF."""

from pathlib import Path

import pytest
from board_cli.services import SERVICES
from wheels import ROOT, clone_as_on_windows, must

# The setup.py of a user's own service may be a link.
LINKS_OF_USERS = {service.directory / "setup.py" for service in SERVICES.values() if not service.is_built_in}


@pytest.mark.ci
def test_clone_made_as_on_windows_has_the_same_files_byte_for_byte(tmp_path: Path) -> None:
    """A file that must keep CRLF, or binary data that looks like text, needs a line `PATH -text` in .gitattributes."""
    clone = clone_as_on_windows(tmp_path)
    names = must(clone, "git", "ls-files", "-z").split("\0")[:-1]
    assert {"board", "broker/docker/run", "docs/pictures/list.png"} <= set(names)
    names = [name for name in names if ROOT / name not in LINKS_OF_USERS]
    assert [name for name in names if (ROOT / name).is_symlink()] == []
    assert [name for name in names if (clone / name).read_bytes() != (ROOT / name).read_bytes()] == []
