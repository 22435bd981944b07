"""`./board import` starts Django up to ten times, so its steps import only what they use."""

import subprocess
import sys
from pathlib import Path

import pytest

MANAGE = Path(__file__).parents[3] / "manage.py"


@pytest.mark.full
def test_a_step_imports_neither_the_routes_nor_the_extras_of_the_rest_framework(tmp_path: Path) -> None:
    command = [sys.executable, "-X", "importtime", MANAGE, "import_archive", "--dry-run", tmp_path, "1"]
    lines = subprocess.run(command, capture_output=True, text=True, check=True).stderr.splitlines()
    modules = {line.rpartition("|")[2].strip() for line in lines}
    assert "board_web.club.importing.converting" in modules
    assert not modules & {"board_web.forum.pages.views.articles", "django.contrib.postgres.fields.array", "requests.api"}
