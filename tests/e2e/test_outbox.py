"""docs/outbox.md on a new Django project: an event with its row, over any Kafka, with one effect, whenever a process is killed.

The project has our wheel and what that needs, and none of the board's other packages. BOARD_OUTBOX_KAFKA names another broker.
"""

import json
import os
import re
import signal
import sqlite3
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient
from tinykraft.testing import BrokerProcess
from waiting import wait_until
from wheels import TIMEOUT_S, build, foreign_environment, install, must, run

PAGE = Path(__file__).resolve().parents[2] / "docs/outbox.md"
CHANGE = re.compile(r"`(\w+/\w+\.py)`:\n\n```diff\n(.*?)^```", re.DOTALL | re.MULTILINE)
ADDRESS = "127.0.0.1:9092"
LINES_MAX = 10
# What the people of the shop have written themselves.
MODELS = """
from django.db import models

class Order(models.Model):
    item = models.CharField(max_length=100)

class Parcel(models.Model):
    order = models.CharField(max_length=20)
    item = models.CharField(max_length=100)
"""
PLACE = """
from django.test import RequestFactory
from orders import views

{before}
views.place(RequestFactory().post("/orders", {{"item": "{item}"}}))
"""
# The view fails when the event is written.
FAILS = "views.JsonResponse = None"

pytestmark = pytest.mark.timeout(2 * TIMEOUT_S)


class Shop:
    """The project, its processes and its topic."""

    def __init__(self, directory: Path, python: Path, bootstrap_servers: str) -> None:
        self._directory, self._manage = directory, (python, "manage.py")
        self._kafka = bootstrap_servers
        must(directory, python, "-m", "django", "startproject", "shop", ".")
        self.manage("startapp", "orders")
        (directory / "orders/models.py").write_text(MODELS)
        settings = directory / "shop/settings.py"
        settings.write_text(settings.read_text().replace("INSTALLED_APPS = [", "INSTALLED_APPS = [\n    'orders',"))
        self.manage("makemigrations", "orders")

    def manage(self, *arguments: str) -> str:
        return must(self._directory, *self._manage, *arguments)

    def apply(self, page: str) -> int:
        """Change the files as the page says; how many lines those are."""
        count = 0
        for name, text in CHANGE.findall(page):
            lines = text.splitlines()
            path = self._directory / name
            # Other files are shown whole.
            before = path.read_text() if name == "shop/settings.py" else ""
            path.write_text(before + "\n".join(line[1:] for line in lines).replace(ADDRESS, self._kafka))
            count += sum(line.startswith("+") for line in lines)
        return count

    def place(self, item: str, before: str = "", **crash: str) -> int:
        """Somebody orders; the exit status of the process that took it."""
        return run(self._directory, *self._manage, "shell", "-c", PLACE.format(item=item, before=before), **crash).returncode

    @contextmanager
    def worker(self, **crash: str) -> Iterator["subprocess.Popen[bytes]"]:
        with (self._directory / "worker.log").open("ab") as log:
            environment = foreign_environment() | crash
            process = subprocess.Popen([*self._manage, "worker"], cwd=self._directory, env=environment, stderr=log)
        try:
            yield process
        finally:
            process.kill()
            process.wait()

    def parcels(self) -> list[str]:
        with closing(sqlite3.connect(self._directory / "db.sqlite3")) as connection:
            return [item for (item,) in connection.execute("SELECT item FROM orders_parcel ORDER BY id")]

    def topics(self) -> set[str]:
        return set(AdminClient({"bootstrap.servers": self._kafka}).list_topics(timeout=30).topics)

    def events(self) -> list[dict[str, Any]]:
        """All that is on the topic, as any client reads it."""
        consumer = Consumer({"bootstrap.servers": self._kafka, "group.id": "anybody"})
        try:
            partition = TopicPartition("orders", 0, 0)
            end = consumer.get_watermark_offsets(partition, timeout=30)[1]
            consumer.assign([partition])
            found = consumer.consume(end, timeout=30) if end else []
            return [json.loads(message.value() or b"") for message in found]
        finally:
            consumer.close()


@pytest.fixture
def kafka() -> Iterator[str]:
    if "BOARD_OUTBOX_KAFKA" in os.environ:
        yield os.environ["BOARD_OUTBOX_KAFKA"]
        return
    with BrokerProcess() as broker:
        yield broker.bootstrap_servers


@pytest.fixture
def shop(kafka: str, tmp_path: Path) -> Shop:
    (tmp_path / "packages").mkdir()
    (tmp_path / "project").mkdir()
    python = install(tmp_path, *build(tmp_path / "packages", "libs/servicekit"))
    return Shop(tmp_path / "project", python, kafka)


def test_the_lines_of_the_page_in_a_new_project(shop: Shop) -> None:
    assert 0 < shop.apply(PAGE.read_text("utf-8")) <= LINES_MAX
    shop.manage("makemigrations", "--check")
    shop.manage("migrate")

    assert shop.place("never", FAILS) == 1
    assert shop.place("never", BOARD_CRASH_AT="service.before-commit") == -signal.SIGKILL
    assert shop.place("tea") == 0
    assert "orders" not in shop.topics()

    # Killed when the broker has the event and the table does not know it: it will be sent again.
    with shop.worker(BOARD_CRASH_AT="outbox.after-send-before-mark") as worker:
        assert worker.wait(TIMEOUT_S) == -signal.SIGKILL
    assert [event["data"] for event in shop.events()] == [{"item": "tea"}]

    # Killed when the parcel is there and Kafka does not know it: the event will be read again.
    with shop.worker(BOARD_CRASH_AT="consumer.after-effect-before-commit") as worker:
        assert worker.wait(TIMEOUT_S) == -signal.SIGKILL
    assert shop.parcels() == ["tea"]

    with shop.worker() as worker:
        wait_until(lambda: len(shop.events()) > 1, "the event once more")
        assert shop.place("coffee") == 0
        wait_until(lambda: "coffee" in shop.parcels(), "the next parcel")
        worker.send_signal(signal.SIGTERM)
        assert worker.wait(TIMEOUT_S) == 0
    assert shop.parcels() == ["tea", "coffee"]
    events = shop.events()
    assert [(event["type"], event["subject"], event["data"]["item"]) for event in events] == [
        ("order.placed", "1", "tea"),
        ("order.placed", "1", "tea"),
        ("order.placed", "2", "coffee"),
    ]
    assert events[0] == events[1]
