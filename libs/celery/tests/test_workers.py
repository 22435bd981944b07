"""Tests the transport with real Celery worker processes, which run the tasks of sample_app.py against a real broker.

`fan_out` sends a `work` task for each name, and `flaky(name, countdown)` retries once. `poison(name, whole_worker)` kills its
worker or only its process, until `project.open("cure")`. `set_group` configures the queue's Kafka share group, which locks each
delivered task.
"""

import os
import signal
from collections import Counter

import pytest
from celery.exceptions import WorkerLostError
from repeats import soak_after
from waiting import wait_until

pytestmark = pytest.mark.ci


@pytest.mark.full
def test_four_workers_share_one_partition_and_a_delayed_task_survives_their_death(project):
    workers = project.workers(4)
    for number in range(4):
        project.send("work", f"first {number}", 0, "gate")
    assert {entry.worker for entry in project.wait_for("began", 4)} == {worker.pid for worker in workers}
    project.open("gate")
    project.send("fan_out", list(range(80)))
    project.wait_for("ended", 84)
    project.wait_for_counts()
    for worker in workers:
        worker.send_signal(signal.SIGSTOP)  # so that it is not due before they die, however slow this machine is
    project.send("work", "later", countdown=3)
    project.kill(*workers)
    project.workers(2)
    project.wait_for("ended", 85)
    project.wait_for_counts()
    assert set(Counter(project.names("began")).values()) == {1}


@pytest.mark.full
def test_the_task_of_a_killed_worker_goes_to_another_before_its_lock_ends(project):
    # Only the closed connection can free the task within the test's time.
    project.set_group(share_record_lock_duration_ms=60_000)
    (first,) = project.workers(1, "--max-tasks-per-child=1")
    project.send("work", "replaces the child")
    project.send("work", "long", 0, "gate")
    project.wait_for("began", 2)
    other = project.consume()
    os.kill(first.pid, signal.SIGKILL)
    other.connection.drain_events(timeout=35)
    again = other.take()
    assert (again.decode()[0][0], again.headers["x-delivery-count"], again.delivery_info["redelivered"]) == ("long", 2, True)


@pytest.mark.full
@pytest.mark.parametrize("pool", soak_after(1, ["solo", "threads"]))
def test_locks_are_renewed_while_a_task_runs_in_the_workers_own_process(project, pool):
    project.set_group(share_record_lock_duration_ms=6000)
    project.send("work", "long", 0, "gate")
    project.start_worker("--pool", pool)
    project.wait_for("began", 1)
    assert project.consume().drain(7) == []
    project.open("gate")
    project.wait_for_counts()
    assert project.names("ended") == ["long"]


@pytest.mark.full
def test_task_that_kills_its_worker_is_dead_lettered_and_the_other_tasks_finish(make_project, bootstrap):
    project = make_project(bootstrap, max_deliveries=3)
    result = project.send("poison", "poison", True, ignore_result=False)
    for number in range(5):
        project.send("work", number)
    workers = []

    def is_over():
        if not workers or workers[-1].poll() is not None:
            workers.append(project.start_worker("--pool=solo", worker_prefetch_multiplier=10))
        return project.queue.counts() == (0, 0, 0, 0, 1)  # Waiting, held, delayed, retried, dead.

    wait_until(is_over, "the poison to be dead and all else done", 280)
    assert [(task.id, task.task) for task in project.queue.dead()] == [(result.id, "poison")]
    with pytest.raises(WorkerLostError, match="delivered 3 times"):
        result.get(timeout=120)
    assert sorted(set(project.names("ended"))) == list(range(5))
    assert 1 <= project.names("began").count("poison") <= 3
    project.open("cure")
    assert project.queue.requeue() == 1
    wait_until(lambda: "poison" in project.names("ended"), "the cured task to run")


@pytest.mark.soak  # Celery takes seconds to notice each death
def test_task_that_kills_its_process_is_dead_lettered_after_five_runs(project):
    project.send("poison", "poison", False)
    project.send("work", "neighbour")
    project.start_worker(worker_concurrency=2)
    project.wait_for_counts(dead=1)
    assert Counter(project.names("began")) == {"poison": 5, "neighbour": 1}


@pytest.mark.parametrize("start_method", soak_after(1, ["fork", "spawn"]))  # On macOS, the pool spawns its processes.
def test_worker_supports_retries_results_control_events_and_warm_shutdown(project, start_method):
    (worker,) = project.workers(1, "--task-events", worker_prefetch_multiplier=3, worker_pool_start_method=start_method)
    control, events = project.app.control, []
    assert len(control.ping(limit=1, timeout=120)) == 1
    (stats,) = control.inspect(limit=1, timeout=120).stats().values()
    assert stats["broker"]["transport"] == "tinykraft"

    receiver = project.app.events.Receiver(project.connect(), handlers={"task-succeeded": events.append})
    listener = project.consume(receiver.queue)
    result = project.send("add", 2, 3, ignore_result=False)
    assert result.get(timeout=120) == 5
    while not events:
        receiver._receive(listener.take().decode(), None)
    assert events[0]["uuid"] == result.id

    # A retry that comes due, a retry that stays delayed, an unknown task that is dead-lettered, and a revoked task.
    project.send("flaky", "flaky", 1.5)
    project.send("flaky", "tomorrow", 86400)
    project.send("unknown")
    control.revoke("revoked", reply=True, limit=1, timeout=120)
    project.send("work", "revoked", task_id="revoked")
    project.wait_for_counts(delayed=1, retried=1, dead=1)
    assert Counter(project.names("began")) == {"flaky": 2, "tomorrow": 1}

    # A warm shutdown finishes the running task, and returns the prefetched one to the queue.
    project.send("work", "running", 0, "gate")
    project.send("work", "prefetched")
    project.wait_for_counts(held=2, delayed=1, retried=1, dead=1)
    wait_until(lambda: "running" in project.names("began"), "the task to begin")
    worker.terminate()
    wait_until(lambda: project.entries("stopping"), "the shutdown to begin")
    project.open("gate")
    assert worker.wait(120) == 0
    assert project.names("ended") == ["flaky", "running"]
    assert project.consume().finish(1) == ["prefetched"]
    project.wait_for_counts(delayed=1, retried=1, dead=1)
