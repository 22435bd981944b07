"""Runs the tests of the pages in Django's admin. They need other apps and databases than the sample service has."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.ci


def django(*arguments: str, **environment: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "django", *arguments]
    options = {"cwd": Path(__file__).parent, "env": os.environ | environment}
    return subprocess.run(command, **options, capture_output=True, text=True, timeout=300, check=False)


@pytest.mark.full
def test_the_pages_work() -> None:
    result = django("test", "admin_project.pages", DJANGO_SETTINGS_MODULE="admin_project.settings")
    assert result.returncode == 0, result.stderr
    assert "Ran 0 tests" not in result.stderr


@pytest.mark.full
def test_a_project_without_the_admin_does_not_import_it() -> None:
    code = "import sys, servicekit.inbox.letters, servicekit.inbox.letter_watch; print('django.contrib.admin' in sys.modules)"
    result = django("shell", "-v0", "-c", code)
    assert result.stdout == "False\n", result.stderr
