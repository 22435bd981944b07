"""Tests of what is done only on macOS, with patched system calls."""

import errno
import os
import sys
from contextlib import nullcontext
from unittest.mock import Mock

import pytest
from tinykraft_wire import macos

UNLIMITED = 2**63 - 1


@pytest.fixture
def system(monkeypatch: pytest.MonkeyPatch) -> Mock:
    """Stands in for the modules `fcntl` and `resource`, and for `os.fsync`."""
    system = Mock()
    monkeypatch.setattr(sys, "platform", "darwin")
    monkeypatch.setattr(os, "fsync", system.fsync)
    for name in ("fcntl", "resource"):
        monkeypatch.setattr(macos, name, system, raising=False)
    return system


@pytest.mark.parametrize("number", [0, errno.ENOTSUP, errno.EIO])
def test_the_drives_cache_is_flushed_and_only_a_lack_of_support_is_ignored(system: Mock, number: int) -> None:
    system.fcntl.side_effect = OSError(number, "refused") if number else None
    with pytest.raises(OSError, match="refused") if number == errno.EIO else nullcontext():
        macos.full_fsync(7)
    system.fsync.assert_called_once_with(7)
    system.fcntl.assert_called_once_with(7, system.F_FULLFSYNC)


@pytest.mark.parametrize(
    ("limits", "raised"),
    [((256, UNLIMITED), [(1024, UNLIMITED)]), ((256, -1), [(1024, -1)]), ((256, 500), [(500, 500)]), ((4096, UNLIMITED), [])],
)
def test_the_limit_on_open_files_is_only_raised(system: Mock, limits: tuple[int, int], raised: list[tuple[int, int]]) -> None:
    system.getrlimit.return_value = limits
    macos.raise_open_files_limit()
    assert [call.args[1] for call in system.setrlimit.call_args_list] == raised
