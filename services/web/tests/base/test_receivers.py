"""Tests the signal receivers that are imported at their first use, and that starting Django stays light because of them."""

import gc
import subprocess
import sys
from pathlib import Path

import pytest
from board_web.base.receivers import connect_lazily
from django.dispatch import Signal

MANAGE = Path(__file__).parents[2] / "manage.py"


def test_a_receiver_is_called_once_and_only_for_its_sender() -> None:
    signal = Signal()
    connect_lazily(signal, "builtins.dict", sender=int)
    connect_lazily(signal, "builtins.dict", sender=int)
    gc.collect()
    responses = [response for _, response in signal.send(int, user="mina")]
    assert responses == [{"signal": signal, "sender": int, "user": "mina"}]
    assert signal.send(str) == []


@pytest.mark.full
def test_starting_django_imports_no_library_that_only_the_receivers_need() -> None:
    command = [sys.executable, MANAGE, "shell", "--no-imports", "--command", "import sys; print(*sys.modules)"]
    modules = set(subprocess.check_output(command, text=True).split())
    assert "board_web.accounts.models" in modules
    assert not modules & {"jsonschema", "jwt", "markdown_it", "board_web.shared.clients.http"}
