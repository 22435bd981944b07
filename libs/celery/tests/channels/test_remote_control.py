"""Tests revocations, events and Celery's command line, with real workers on a real broker.

Revocations are broadcast to running workers, and also stored in a topic for later ones; `revocations.stored(cluster, mailbox,
limit)` reads the newest. The fixture `ours` is a shared tinykraft broker, `overrides` has its settings, and `main` is the command
`tinykraft-celery`.
"""

import signal
import sys
import time

import pytest
from tinykraft.testing import BrokerProcess
from tinykraft_celery.channels import revocations
from tinykraft_celery.command import main
from waiting import wait_until
from wheels import run

pytestmark = pytest.mark.full


def test_a_revoked_task_does_not_run_on_a_worker_that_starts_later(project):
    (old,) = project.workers(1, "--pool=solo")
    # A running worker hears this revocation. The later ones are sent while no worker runs.
    assert project.app.control.revoke("heard", reply=True, limit=1, timeout=120)
    project.kill(old)
    project.app.control.revoke(["missed", "missed too"])
    project.app.control.terminate("terminated")
    for name in ("heard", "missed", "missed too", "terminated", "wanted"):
        project.send("work", name, task_id=name, countdown=1.5 if name == "heard" else 0)
    project.start_worker("--pool=solo")
    project.wait_for("ended", 1)
    project.wait_for_counts()
    assert project.names("began") == ["wanted"]


def test_an_expired_revocation_stops_the_task_that_was_sent_before_it_but_not_a_new_one_with_its_id(project, monkeypatch):
    monkeypatch.setenv("CELERY_WORKER_REVOKE_EXPIRES", "0.5")
    project.send("work", "sent before", task_id="stored", countdown=1.5)
    project.app.control.revoke("stored")
    time.sleep(0.6)
    project.send("work", "sent later", task_id="stored")
    project.workers(1, "--pool=solo")
    project.wait_for_counts()
    assert project.app.control.revoke("heard", reply=True, limit=1, timeout=120)
    time.sleep(0.6)
    for task_id in ("stored", "heard"):
        project.send("work", task_id, task_id=task_id)
    project.wait_for_counts()
    assert project.names("began") == ["sent later", "stored", "heard"]


def test_the_last_revocations_are_read_whatever_the_serializer(project):
    project.app.conf.task_serializer = "pickle"
    assert revocations.stored(project.cluster, "celery.pidbox", 10) == {}
    project.app.control.revoke([str(number) for number in range(1000)])
    project.app.control.rate_limit("work", "1/s")
    assert list(revocations.stored(project.cluster, "celery.pidbox", 3)) == ["997", "998", "999"]
    assert len(revocations.stored(project.cluster, "celery.pidbox", 50_000)) == 1000
    assert revocations.stored(project.cluster, "other.pidbox", 10) == {}


def test_sender_that_may_not_create_topics_stores_revocations_after_the_create_command(make_project, ours):
    project = make_project(ours.bootstrap_servers, create="false")
    assert main([project.url.replace("create=false", "create=true"), "create"]) == 0
    project.app.control.revoke("revoked")
    assert list(revocations.stored(project.cluster, "celery.pidbox", 10)) == ["revoked"]


def test_a_revocation_that_cannot_be_stored_is_broadcast_with_a_warning(make_project, ours, caplog):
    creator = make_project(ours.bootstrap_servers)
    listener = creator.consume(creator.app.control.mailbox.get_queue("worker"))
    make_project(ours.bootstrap_servers, namespace=creator.namespace, create="false").app.control.revoke("revoked")
    assert listener.take().decode()["arguments"]["task_id"] == "revoked"
    assert "reaches only the workers that are running now" in caplog.text


def test_worker_keeps_running_while_the_broker_is_down_and_sends_its_events_afterwards(make_project, overrides):
    with BrokerProcess(overrides=overrides) as broker:
        project, events = make_project(broker.bootstrap_servers), []
        receiver = project.app.events.Receiver(project.connect(), handlers={"task-succeeded": events.append})
        listener = project.consume(receiver.queue)
        # An event that held up the main loop for the 5 s of a send would keep 60 tasks from ending within the test's timeout.
        sent = {project.send("work", number, 0, "gate").id for number in range(60)}
        project.send("work", "killed", 0, "never opened", time_limit=1)
        project.send("work", "after the killed one")
        (worker,) = project.workers(1, "--task-events", worker_prefetch_multiplier=70)
        wait_until(lambda: project.queue.counts().held == 62, "the worker to hold all tasks")
        broker.kill()
        project.open("gate")
        wait_until(lambda: "after the killed one" in project.names("ended"), "all tasks to end without a broker")

        # The tasks run again, since their acknowledgements were lost. Only the events of the first runs count.
        restarted_at = time.time()
        broker.start()
        while not sent <= {event["uuid"] for event in events if event["timestamp"] < restarted_at}:
            receiver._receive(listener.take().decode(), None)

        broker.kill()
        worker.send_signal(signal.SIGTERM)
        assert worker.wait(120) == 0


def test_the_celery_command_knows_the_scheme_without_an_app(project):
    project.workers(1, "--pool=solo")
    (name,) = project.app.control.ping(limit=1, timeout=120)[0]

    def celery(*arguments):
        return run(project.directory, sys.executable, "-m", "celery", *arguments)

    assert "pong" in celery("-b", project.url, "inspect", "ping", "--timeout=120", "--destination", name).stdout
    assert celery("-b", project.url, "tinykraft", "status").stdout.startswith("celery: 0 waiting")
    assert "does not begin with tinykraft://" in celery("-b", "memory://", "tinykraft", "status").stderr
