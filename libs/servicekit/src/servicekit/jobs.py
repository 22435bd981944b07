"""Celery for a service's periodic jobs, on the Kafka cluster that carries its events.

Owns the configuration of Celery and kombu's `confluentkafka` transport; a service defines its tasks (`tasks.py`) and their
schedule (`JOBS`). Celery's worker and its beat share one process. The limits of the transport restrict jobs: losing one or
running it twice must be harmless, it has no ETA, and there is one queue per service. Events never use this path.
"""

import os
import signal
import threading
from datetime import timedelta
from typing import Any

from celery import Celery, signals
from celery.beat import EmbeddedService, Scheduler
from celery.exceptions import WorkerShutdown
from django.conf import settings

from servicekit import kafka_config
from servicekit.health import HealthServer, Problems, check_valkey
from servicekit.processes import Component, access_to, bound
from servicekit.project import fetch_wait_ms, kafka_options

# After SIGTERM. librdkafka may wait longer for a broker that is gone; a job that is cut off does no harm.
STOP_TIMEOUT_SECONDS = 3.0
# How long the worker waits for a message at a time, and for the answer of a broker when it connects.
WAIT_SECONDS = 2.0
SESSION_TIMEOUT_MS = 6000
# How long the client keeps a job while there is no broker for it. The next job follows anyway.
DELIVERY_TIMEOUT_MS = 60_000


def queue() -> str:
    """The name of the service's queue, of the queue's topic, and of its consumer group."""
    return f"{settings.SERVICE.replace('_', '-')}-jobs"


def make_app() -> Celery:
    """The service's Celery application."""
    app = Celery(settings.SERVICE, include=[f"{settings.SERVICE}.tasks"])
    app.conf.update(
        # The addresses are those below: the transport would take one alone from here, and that broker may be down.
        broker_url="confluentkafka://cluster:9092",
        broker_transport="servicekit.job_transport:Transport",
        broker_transport_options={
            "wait_time_seconds": WAIT_SECONDS,
            # The wait is in the client; kombu would sleep in addition.
            "polling_interval": 0,
            # Of a topic that nobody has made beforehand: the broker's default.
            "replication_factor": -1,
            "kafka_common_config": {
                "bootstrap.servers": settings.KAFKA_BOOTSTRAP_SERVERS,
                "reconnect.backoff.max.ms": 1000,
                **kafka_options(),
            },
            "kafka_producer_config": {"message.timeout.ms": DELIVERY_TIMEOUT_MS, **kafka_config.for_producer()},
            "kafka_admin_config": kafka_config.for_producer(),
            "kafka_consumer_config": {
                "group.id": queue(),
                "fetch.wait.max.ms": fetch_wait_ms(),
                "session.timeout.ms": SESSION_TIMEOUT_MS,
                "heartbeat.interval.ms": SESSION_TIMEOUT_MS // 3,
                **kafka_config.for_consumer(),
            },
        },
        broker_connection_retry_on_startup=True,
        broker_connection_max_retries=None,
        task_default_queue=queue(),
        # There is no place for results, and the transport has no broadcast for remote control.
        task_ignore_result=True,
        worker_enable_remote_control=False,
        worker_prefetch_multiplier=1,
        worker_hijack_root_logger=False,
        worker_redirect_stdouts=False,
        beat_schedule={name: _entry(name, seconds) for name, seconds in settings.JOBS.items()},
    )
    app.set_default()
    return app


def _entry(task: str, seconds: int) -> dict[str, Any]:
    """A schedule entry. A run that still waits for a worker when the next one is due is dropped."""
    return {"task": task, "schedule": timedelta(seconds=seconds), "options": {"expires": seconds}}


def send_all() -> list[str]:
    """Queue all jobs of the service now; returns their names. kombu's OperationalError when no broker answers."""
    app = make_app()
    for name, seconds in settings.JOBS.items():
        app.send_task(name, expires=seconds)
    return list(settings.JOBS)


def _keep_logging(**_: Any) -> None:
    """Celery sets up no logging of its own when there is a receiver for this."""


def _end_now(**_: Any) -> None:
    """Leave the loop, or the job, where it is. Celery would wait for the job, and then twice for another message."""
    timer = threading.Timer(STOP_TIMEOUT_SECONDS, os._exit, [0])
    timer.daemon = True
    timer.start()
    raise WorkerShutdown(0)


class _Scheduler(Scheduler):  # type: ignore[misc]
    """Sleeps until the next job is due. In a thread Celery would wake it every second to see whether it must stop."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options | {"max_interval": None})


class JobWorker:
    """Celery's worker with its beat, and the health of both."""

    def __init__(self) -> None:
        self._app = make_app()
        self._is_ready = False
        self._beat: threading.Thread | None = None
        self._access: Component | None = access_to([(queue(), [queue()])], [queue()])

    def run(self, host: str, port: int) -> int:
        """Until SIGTERM or SIGINT; the exit status. CannotListen."""
        # Until Celery takes the signals over there is nothing to end in order.
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, lambda *_: os._exit(0))
        with bound(host, port):
            health = HealthServer(host, port, self.problems)
        health.start()
        if self._access is not None:
            threading.Thread(target=self._access.run, args=(threading.Event(),), daemon=True).start()
        signals.setup_logging.connect(_keep_logging)
        signals.worker_ready.connect(self._ready)
        signals.worker_shutting_down.connect(_end_now)
        self.start_beat()
        # Django's system checks would load the whole web side.
        os.environ["CELERY_SKIP_CHECKS"] = "true"
        # One job at a time in this very process: nothing is forked, so no Kafka client is either.
        worker = self._app.Worker(
            pool="solo", quiet=True, without_gossip=True, without_mingle=True, without_heartbeat=True, loglevel=None
        )
        worker.start()
        health.stop()
        return int(worker.exitcode or 0)

    def start_beat(self) -> None:
        """A thread, not a process of its own as with `celery worker --beat`: it cannot outlive a worker that is killed."""
        # Beat's default scheduler would keep a file in the working directory.
        beat = EmbeddedService(self._app, thread=True, scheduler_cls=_Scheduler)
        beat.start()
        self._beat = beat

    def _ready(self, **_: Any) -> None:
        self._is_ready = True

    def problems(self) -> Problems:
        """The reasons why jobs cannot run, by component."""
        problems = {} if self._is_ready else {"celery": "it has not reached a broker yet"}
        if self._beat is not None and not self._beat.is_alive():
            problems["beat"] = "it has stopped and sends no jobs; see the log, and restart this process"
        if self._access is not None and (refusal := self._access.problem()):
            problems[self._access.name] = refusal
        return problems | check_valkey()
