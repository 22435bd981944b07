"""Tests that a project which lists `servicekit.consuming` as an app is told what to install. Each case is a new process."""

import os
import subprocess
import sys

import pytest

SETTINGS = """
INSTALLED_APPS = {apps}
DATABASES = {{"default": {{"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}}}
"""


@pytest.mark.ci
@pytest.mark.parametrize(
    ("command", "other_apps"),
    [
        ("check", []),
        ("worker --skip-checks", ["servicekit", "servicekit.outbox"]),  # The relay alone would keep this worker running.
        ("all_in_one --port 1", ["servicekit"]),
    ],
)
def test_the_package_is_refused_as_an_app(tmp_path, command, other_apps) -> None:
    (tmp_path / "shop_settings.py").write_text(SETTINGS.format(apps=[*other_apps, "servicekit.consuming"]))
    environment = os.environ | {"DJANGO_SETTINGS_MODULE": "shop_settings"}
    arguments = [sys.executable, "-m", "django", *command.split()]
    result = subprocess.run(arguments, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=120, check=False)
    assert result.returncode == 1
    assert "(servicekit.E009) servicekit.consuming is not a Django app" in result.stderr
    assert 'Replace it with "servicekit.projections" in INSTALLED_APPS.' in result.stderr
