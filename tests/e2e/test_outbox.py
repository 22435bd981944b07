"""Follows docs/outbox.md in a new Django project (a shop), and checks that an event takes effect once despite killed processes.

The project has our wheel and what that needs, and none of the board's other packages. BOARD_OUTBOX_KAFKA names another broker.

The guide adds our library `servicekit`: a view writes an order and its event in one transaction (the outbox), and a worker sends
the event to Kafka and consumes it to create a parcel. BOARD_CRASH_AT names a place in that library at which the process kills
itself.
"""

import json
import os
import re
import shutil
import signal
import sqlite3
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient
from peers.valkey import valkey
from tinykraft.testing import BrokerProcess
from waiting import wait_until
from wheels import ROOT, TIMEOUT_S, build, foreign_environment, install, must, pip, run

PAGE = Path(__file__).resolve().parents[2] / "docs/outbox.md"
# A listing of the guide: a file name in backticks, followed by a diff block.
CHANGE = re.compile(r"`(\w+/\w+\.py)`:\n\n```diff\n(.*?)^```", re.DOTALL | re.MULTILINE)
ADDRESS = "127.0.0.1:9092"  # The broker's address in the guide.
LINES_MAX = 10  # The most lines that the guide may add to the project.
# The project's own code, which exists before the guide is applied.
MODELS = """
from django.db import models

class Order(models.Model):
    item = models.CharField(max_length=100)

class Parcel(models.Model):
    order = models.CharField(max_length=20)
    item = models.CharField(max_length=100)
"""
# A script that places an order by calling the view, after running the statement `before`.
PLACE = """
from django.test import RequestFactory
from orders import views

{before}
views.place(RequestFactory().post("/orders", {{"item": "{item}"}}))
"""
# Makes the view raise after it has written the event, so that the transaction rolls back.
FAILS = "views.JsonResponse = None"
LOSE_UNSENT = """
from django.utils import timezone
from servicekit.outbox.models import OutboxEvent

OutboxEvent.objects.filter(sent_at=None).update(sent_at=timezone.now())
"""
PUBLISH_LATER = """
from servicekit.outbox import NewEvent, publish, unit_of_work

with unit_of_work():
    publish(NewEvent("order.paid", 3, {}, topic="orders"))
"""
DJANGO_6 = "6.1.4"
# The oldest redis-py that the library allows, a Celery whose extra `redis` allows no newer one, and the kombu of its time.
OLD_PINS = {"celery": "5.3.4", "kombu": "5.3.4", "redis": "4.6.0"}
# It ends normally only if the relay's kind of listener has got a writer's wake-up through Valkey.
WAKE = """
from servicekit.outbox.waking import WakeupListener, wake_relay

listener = WakeupListener()
while not listener.wait(0.1):
    wake_relay()
"""
# A Celery app as Celery's own guide for Django makes it, and a task with a route.
CELERY = {
    "shop/celery.py": """
import os
from celery import Celery

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.settings")
app = Celery("shop", broker="{broker}", task_routes={{"orders.tasks.*": {{"queue": "wrapping"}}}})
app.autodiscover_tasks()
""",
    "orders/tasks.py": """
from celery import shared_task
from orders.models import Parcel

@shared_task
def wrap(order, *, paper):
    Parcel.objects.create(order=order, item=paper)
""",
}
ENQUEUE = """
from django.db import transaction
from orders.tasks import wrap
from servicekit.outbox.tasks import enqueue

for paper in ("never", "red"):
    with transaction.atomic():
        enqueue(wrap, 1, paper=paper)
        transaction.set_rollback(paper == "never")
"""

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
        """Apply the guide's listings to the project, and return the number of lines added."""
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
        """Place an order in a new process, and return its exit status."""
        return run(self._directory, *self._manage, "shell", "-c", PLACE.format(item=item, before=before), **crash).returncode

    @contextmanager
    def worker(self, *command: str | Path, **crash: str) -> Iterator["subprocess.Popen[bytes]"]:
        """`manage.py worker`, or another command."""
        with (self._directory / "worker.log").open("ab") as log:
            environment = foreign_environment() | crash
            process = subprocess.Popen(command or [*self._manage, "worker"], cwd=self._directory, env=environment, stderr=log)
        try:
            yield process
        finally:
            process.kill()
            process.wait()

    def parcels(self) -> list[str]:
        with closing(sqlite3.connect(self._directory / "db.sqlite3")) as connection:
            return [item for (item,) in connection.execute("SELECT item FROM orders_parcel ORDER BY id")]

    def resend_lost_events(self) -> str:
        """Run the script of the upgrade notes on a copy of the topic, and return its output."""
        section = PAGE.with_name("upgrading-archive.md").read_text("utf-8").partition("### Find a lost event")[2]
        script = re.search(r"^```python\n(.*?)^```", section, re.DOTALL | re.MULTILINE)[1]
        (self._directory / "orders.txt").write_text("".join(f"{json.dumps(event)}\n" for event in self.events()))
        return self.manage("shell", "-c", script)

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


def test_guide_gives_a_new_project_exactly_once_events_despite_crashes(shop: Shop) -> None:
    assert 0 < shop.apply(PAGE.read_text("utf-8")) <= LINES_MAX
    shop.manage("makemigrations", "--check")
    shop.manage("migrate")

    # An order that fails or crashes before its commit must leave no event.
    assert shop.place("never", FAILS) == 1
    assert shop.place("never", BOARD_CRASH_AT="service.before-commit") == -signal.SIGKILL
    assert shop.place("tea") == 0
    assert "orders" not in shop.topics()

    # Crash after the broker has the event but before the outbox marks it as sent, so that it is sent again.
    with shop.worker(BOARD_CRASH_AT="outbox.after-send-before-mark") as worker:
        assert worker.wait(TIMEOUT_S) == -signal.SIGKILL
    assert [event["data"] for event in shop.events()] == [{"item": "tea"}]

    # Crash after the parcel is saved but before the offset is committed, so that the event is read again.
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

    # An earlier release marked an event as sent that Kafka had refused. The upgrade notes find it, and have it sent.
    assert shop.place("cocoa") == 0
    shop.manage("shell", "-c", LOSE_UNSENT)
    shop.manage("shell", "-c", PUBLISH_LATER)
    with shop.worker() as worker:
        wait_until(lambda: len(shop.events()) > len(events), "a later event of the same key")
        worker.send_signal(signal.SIGTERM)  # It releases its lease, so that the next worker need not wait.
        worker.wait(TIMEOUT_S)
    printed = shop.resend_lost_events()
    assert re.findall(r"^missing: \S+ (.*)$", printed, re.MULTILINE) == ["order.placed 3"]
    with shop.worker():
        wait_until(lambda: "cocoa" in shop.parcels(), "the lost parcel")
        wait_until(lambda: shop.events()[-1]["type"] == "order.paid", "the key's newest event to be its last record again")
    assert {event["subject"] for event in shop.events()[len(events) :]} == {"3"}


@pytest.fixture
def newer_python() -> str:
    """An interpreter that Django 6 runs on. `.ci/run` names one."""
    named = os.environ.get("BOARD_NEWER_PYTHON")
    for name in [named] if named else [sys.executable, "python3.15", "python3.14", "python3.13", "python3.12"]:
        is_new = "import ensurepip, sys; sys.exit(sys.version_info < (3, 12))"
        if (found := shutil.which(name)) and run(ROOT, found, "-c", is_new).returncode == 0:
            return found
    pytest.skip("Django 6 needs Python 3.12 or newer; install one, or name it in BOARD_NEWER_PYTHON")


@pytest.mark.soak
def test_guide_works_with_django_6_and_the_projects_own_celery_app(newer_python: str, kafka: str, tmp_path: Path) -> None:
    # With a pip of its own: that of an older Python may not run on this one.
    must(tmp_path, newer_python, "-m", "venv", "venv")
    python, project, pins = tmp_path / "venv/bin/python", tmp_path / "project", tmp_path / "constraints.txt"
    pins.write_text(re.sub(r"(?m)^Django==.*", f"Django=={DJANGO_6}", (ROOT / "constraints.txt").read_text("utf-8")))
    must(
        tmp_path,
        python,
        "-m",
        "pip",
        "install",
        "-q",
        "--no-compile",
        "-c",
        pins,
        "celery[redis]",
        *build(tmp_path, "libs/servicekit"),
    )
    project.mkdir()
    shop = Shop(project, python, kafka)
    assert shop.manage("version").strip() == DJANGO_6
    shop.apply(PAGE.read_text("utf-8"))
    with valkey(tmp_path) as redis:
        for name, text in CELERY.items():
            (project / name).write_text(text.format(broker=redis.url))
        shop.manage("makemigrations", "--check")
        shop.manage("migrate")
        assert (shop.place("never", FAILS), shop.place("tea")) == (1, 0)
        shop.manage("shell", "-c", ENQUEUE)
        celery = (python, "-m", "celery", "-A", "shop", "worker", "-P", "solo", "-Q", "wrapping", "--without-mingle")
        with shop.worker() as worker, shop.worker(*celery):
            wait_until(lambda: len(shop.parcels()) >= 2, "the parcels of the event and of the task", TIMEOUT_S)
            worker.send_signal(signal.SIGTERM)
            assert worker.wait(TIMEOUT_S) == 0
    assert sorted(shop.parcels()) == ["red", "tea"]
    assert [event["data"] for event in shop.events()] == [{"item": "tea"}]


def test_guide_works_with_the_oldest_redis_client_and_its_celery(kafka: str, tmp_path: Path) -> None:
    must(tmp_path, sys.executable, "-m", "venv", "--without-pip", "venv")
    python, project, pins = tmp_path / "venv/bin/python", tmp_path / "project", (ROOT / "constraints.txt").read_text("utf-8")
    for name, version in OLD_PINS.items():
        pins = re.sub(rf"(?m)^{name}==.*", f"{name}=={version}", pins)
    (tmp_path / "constraints.txt").write_text(pins)
    packages = ("celery[redis]", *build(tmp_path, "libs/servicekit"))
    must(tmp_path, *pip(python), "install", "-q", "--no-compile", "-c", "constraints.txt", *packages)
    project.mkdir()
    shop = Shop(project, python, kafka)
    shop.apply(PAGE.read_text("utf-8"))
    with valkey(tmp_path) as redis:
        for name, text in CELERY.items():
            (project / name).write_text(text.format(broker=redis.url))
        with (project / "shop/settings.py").open("a") as settings:
            settings.write(f"\nVALKEY_URL = {redis.url!r}\n")
        shop.manage("migrate")
        shop.manage("shell", "-c", WAKE)
        assert shop.place("tea") == 0
        shop.manage("shell", "-c", ENQUEUE)
        celery = (python, "-m", "celery", "-A", "shop", "worker", "-P", "solo", "-Q", "wrapping", "--without-mingle")
        with shop.worker() as worker, shop.worker(*celery):
            wait_until(lambda: worker.poll() is not None or len(shop.parcels()) >= 2, "both parcels", TIMEOUT_S)
            worker.send_signal(signal.SIGTERM)
            assert worker.wait(TIMEOUT_S) == 0, (project / "worker.log").read_text()
    assert sorted(shop.parcels()) == ["red", "tea"]
    assert "Traceback" not in (project / "worker.log").read_text()
