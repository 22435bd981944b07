"""Tests that the app `servicekit.consuming` and the setting PROJECTION are refused, with what to do instead."""

import os
import subprocess
import sys

import pytest
from django.apps import apps
from django.core.checks import run_checks
from servicekit.consuming import app_check

SETTINGS = """
INSTALLED_APPS = {apps}
DATABASES = {{"default": {{"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}}}
"""


@pytest.mark.full
@pytest.mark.parametrize(
    ("command", "other_apps"),
    [
        ("check", []),
        ("worker --skip-checks", ["servicekit", "servicekit.outbox"]),  # The relay alone would keep this worker running.
        ("all_in_one --port 1", ["servicekit", "servicekit.service"]),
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


@pytest.mark.parametrize(("has_projections", "errors"), [(True, ["servicekit.E010"]), (False, [])])
def test_the_setting_projection_is_refused_beside_our_app(settings, monkeypatch, has_projections, errors) -> None:
    monkeypatch.setattr(apps, "is_installed", lambda name: has_projections and name == "servicekit.projections")
    assert run_checks(tags=[app_check.TAG]) == []
    settings.PROJECTION = "shop.consumers.make_projection"
    assert [error.id for error in run_checks(tags=[app_check.TAG])] == errors
