"""Tests that a service whose settings and imports use the module paths of an earlier servicekit release still runs.

SETTINGS and PROGRAM use only former paths, which an import hook maps to today's modules (see `tinykraft_wire.aliases`).
`sqlite_turns.turn` is the former name of SQLite's write lock. The models must keep their app labels, and so their migrations.
"""

import subprocess
import sys

import pytest

SETTINGS = """
from servicekit import environment
from servicekit.settings import *

SERVICE = "shop"
OWN = ("erasing", "ids", "outbox", "decisions", "posting.apps.PostingConfig")
INSTALLED_APPS = ["rest_framework", "servicekit", *(f"servicekit.{name}" for name in OWN)]
MIDDLEWARE = ["servicekit.correlation.CorrelationMiddleware"]
LOGGING["formatters"]["json"]["()"] = "servicekit.logs.JsonFormatter"
LOGGING["loggers"]["servicekit.correlation"] = {"level": "DEBUG"}
DATABASES = {"default": environment.database()}
"""
PROGRAM = """
import django
from django.core.management import call_command, get_commands
from django.test import Client

django.setup()
call_command("migrate", verbosity=0)
from servicekit.decisions.models import Decision
from servicekit.posting.models import RecentPosts
from servicekit.sqlite_turns import turn

with turn():
    RecentPosts.objects.create(user_id=7)
print(RecentPosts._meta.label, RecentPosts.objects.count(), Decision._meta.label, Decision.objects.count())
print("purge" in get_commands(), Client().get("/livez", headers={"X-Correlation-Id": "abc"})["X-Correlation-Id"])
"""


@pytest.mark.ci
def test_former_apps_middleware_and_logger_names_work(tmp_path):
    (tmp_path / "shop").mkdir()
    (tmp_path / "shop/settings.py").write_text(SETTINGS)
    (tmp_path / "shop/urls.py").write_text("urlpatterns = []")
    environment = {"DJANGO_SETTINGS_MODULE": "shop.settings", "DATABASE_URL": f"sqlite:///{tmp_path}/db"}
    command = [sys.executable, "-c", PROGRAM]
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    assert done.stdout == "servicekit_posting.RecentPosts 1 servicekit_decisions.Decision 0\nTrue abc\n", done.stderr
    assert '"logger": "servicekit.correlation", "message": "GET /livez' in done.stderr
