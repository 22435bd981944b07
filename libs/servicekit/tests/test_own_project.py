"""Follows docs/outbox.md in a new Django project on SQLite, with this Python and on any system, Windows included.

tests/e2e/test_outbox.py checks more, with an installed wheel, but only on POSIX systems.
"""

import os
import re
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest
from interrupting import OWN_CONSOLE, interrupt
from tinykraft.testing import BrokerProcess
from waiting import wait_until
from wheels import must

GUIDE = Path(__file__).resolve().parents[3] / "docs/outbox.md"
# A listing of the guide: a file name in backticks, followed by a diff block.
CHANGE = re.compile(r"`(\w+/\w+\.py)`:\n\n```diff\n(.*?)^```", re.DOTALL | re.MULTILINE)
TEST_FILE = re.compile(r"`(orders/test_\w+\.py)`:\n\n```python\n(.*?)^```", re.DOTALL | re.MULTILINE)
TIMEOUT_S = 120
SETTINGS = """
INSTALLED_APPS = ["orders"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": __import__("pathlib").Path("db.sqlite3").absolute()}}
"""
MODELS = """
from django.db import models

class Order(models.Model):
    item = models.CharField(max_length=100)

class Parcel(models.Model):
    order = models.CharField(max_length=20)
    item = models.CharField(max_length=100)
"""
PLACE = """
from django.core.management import call_command
from django.test import RequestFactory
from orders import views

call_command("migrate", run_syncdb=True)
for item in ("tea", "녹차"):
    views.place(RequestFactory().post("/orders", {"item": item}))
"""


def write_project(directory: Path, bootstrap_servers: str) -> None:
    files = {"shop/settings.py": SETTINGS, "orders/models.py": MODELS, "orders/__init__.py": ""}
    for name, listing in CHANGE.findall(GUIDE.read_text("utf-8")):
        files[name] = files.get(name, "") + "\n".join(line[1:] for line in listing.splitlines())
    for name, text in files.items():
        (directory / name).parent.mkdir(exist_ok=True)
        (directory / name).write_text(text.replace("127.0.0.1:9092", bootstrap_servers), "utf-8")


def parcels(directory: Path) -> list[str]:
    with closing(sqlite3.connect(directory / "db.sqlite3")) as connection:
        return sorted(item for (item,) in connection.execute("SELECT item FROM orders_parcel"))


@pytest.mark.ci
def test_worker_sends_and_handles_events_and_stops_when_asked(tmp_path: Path) -> None:
    manage = [sys.executable, "-m", "django"]
    options = {"cwd": tmp_path, "env": os.environ | {"DJANGO_SETTINGS_MODULE": "shop.settings"}}
    with BrokerProcess() as broker:
        write_project(tmp_path, broker.bootstrap_servers)
        subprocess.run([*manage, "shell", "-c", PLACE], **options, check=True, timeout=TIMEOUT_S)
        with subprocess.Popen([*manage, "worker"], **options, stderr=subprocess.PIPE, **OWN_CONSOLE) as worker:
            try:
                wait_until(lambda: worker.poll() is not None or len(parcels(tmp_path)) >= 2, "both parcels", TIMEOUT_S)
                interrupt(worker)
                log = worker.communicate(timeout=TIMEOUT_S)[1]
            finally:
                worker.kill()
    assert (worker.returncode, parcels(tmp_path)) == (0, ["tea", "녹차"]), log
    assert b"Traceback" not in log and b"abandoned" not in log


@pytest.mark.full
def test_the_tests_of_the_inboxs_guide_pass(tmp_path: Path) -> None:
    write_project(tmp_path, "127.0.0.1:9")
    listings = TEST_FILE.findall(GUIDE.with_name("inbox.md").read_text("utf-8"))
    for name, text in listings:
        (tmp_path / name).write_text(text, "utf-8")
    assert "orders/test_worker.py" in dict(listings)
    assert "4 passed" in must(tmp_path, sys.executable, "-m", "pytest", DJANGO_SETTINGS_MODULE="shop.settings")
