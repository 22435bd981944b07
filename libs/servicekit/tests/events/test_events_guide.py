"""Follows docs/events.md, and the async view of docs/outbox.md, in a new Django project."""

import json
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

pytestmark = pytest.mark.ci
DOCS = Path(__file__).resolve().parents[4] / "docs"
LISTING = re.compile(r"`(orders/\w+\.py)`( becomes)?:\n\n```python\n(.*?)^```", re.DOTALL | re.MULTILINE)
TIMEOUT_S = 120
DJANGO = [sys.executable, "-m", "django"]
SETTINGS = """
INSTALLED_APPS = ["orders", "servicekit", "servicekit.outbox", "servicekit.inbox"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": __import__("pathlib").Path("db.sqlite3").absolute()}}
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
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
import asyncio
from django.core.management import call_command
from django.test import RequestFactory
from orders import async_views, views

call_command("migrate", run_syncdb=True)
views.place(RequestFactory().post("/orders", {"item": "tea"}))
asyncio.run(async_views.place(RequestFactory().post("/orders", {"item": "rice"})))
"""


def parcels(directory: Path) -> list[str]:
    with closing(sqlite3.connect(directory / "db.sqlite3")) as connection:
        return sorted(item for (item,) in connection.execute("SELECT item FROM orders_parcel"))


@pytest.mark.full
def test_the_examples_work_and_a_worker_of_version_2_handles_version_1(tmp_path: Path) -> None:
    options = {"cwd": tmp_path, "env": os.environ | {"DJANGO_SETTINGS_MODULE": "settings", "PYTHONDONTWRITEBYTECODE": "1"}}

    def manage(*words: str) -> str:
        return subprocess.check_output([*DJANGO, *words], **options, text=True, timeout=TIMEOUT_S)

    listings = LISTING.findall((DOCS / "events.md").read_text("utf-8"))
    (version_2,) = [code for _, is_later, code in listings if is_later]
    (async_view,) = re.findall(
        r"```python\n(from asgiref.*?)^```", (DOCS / "outbox.md").read_text("utf-8"), re.DOTALL | re.MULTILINE
    )
    files = {name: code for name, is_later, code in listings if not is_later}
    # The outbox's guide publishes an undeclared event, so here it needs the declared fields.
    async_view = async_view.replace('{"item": order.item}', '{"order": order.id, "item": order.item, "price": "1"}')
    files |= {"orders/models.py": MODELS, "orders/__init__.py": "", "orders/async_views.py": async_view}
    (tmp_path / "orders").mkdir()
    with BrokerProcess() as broker:
        files["settings.py"] = f"{SETTINGS}SERVICE = 'shop'\nKAFKA_BOOTSTRAP_SERVERS = {broker.bootstrap_servers!r}\n"
        for name, code in files.items():
            (tmp_path / name).write_text(code, "utf-8")
        assert "Found 1 test(s)" in manage("test")
        manage("shell", "-c", PLACE)
        (tmp_path / "orders/events.py").write_text(version_2, "utf-8")
        (tmp_path / "orders/consumers.py").write_text(files["orders/consumers.py"].replace("data.item", "data.cents"), "utf-8")
        with subprocess.Popen([*DJANGO, "worker"], **options, **OWN_CONSOLE) as worker:
            try:
                wait_until(lambda: parcels(tmp_path) == ["100", "450"], "both parcels", TIMEOUT_S)
            finally:
                interrupt(worker)
    assert list(json.loads(manage("asyncapi"))["channels"]["orders"]["messages"]) == ["order.placed.v1", "order.placed.v2"]
