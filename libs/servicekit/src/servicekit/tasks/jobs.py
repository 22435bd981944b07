"""Configures and runs Celery for a service's tasks, with Kafka's share groups (queues, KIP-932) as its broker (ADR 0068).

A service defines its tasks in `tasks.py`, and the schedule of the periodic ones (jobs) in the setting JOBS. A task is
acknowledged after it has run, so it must be idempotent. If the cluster has no share groups, a service with periodic jobs uses a
topic with a classic consumer group (`job_transport.py`). A service without periodic jobs then queues its tasks in memory.
"""

import logging
import math
import os
import signal
import threading
import uuid
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import timedelta
from functools import cache
from importlib import import_module
from importlib.util import find_spec
from typing import Any

import tinykraft_celery  # noqa: F401 - it registers the scheme tinykraft://
from celery import Celery, signals
from celery.beat import EmbeddedService, Scheduler
from celery.exceptions import WorkerShutdown
from celery.worker import state
from confluent_kafka import KafkaException
from django.conf import settings
from kombu.exceptions import OperationalError
from redis import RedisError
from tinykraft_celery.errors import TransportError
from tinykraft_wire.client.failover import with_failover

from servicekit.config import kafka_config
from servicekit.config.project import bootstrap_servers, fetch_wait_ms, kafka_options
from servicekit.runtime.health import HealthServer, Problems, check_valkey
from servicekit.runtime.outages import log_failure
from servicekit.runtime.valkey import client_for
from servicekit.runtime.valkey_names import SCHEDULER_LEASE
from servicekit.tasks import queues
from servicekit.tasks.queues import queue
from servicekit.worker.processes import Component, access_to, bound

log = logging.getLogger(__name__)
# After this time a shutdown is forced, because a client may hang on a dead broker. An interrupted task is delivered again.
STOP_TIMEOUT_SECONDS = 3.0
RETRY_SECONDS = 1.0  # The pause between two attempts to reach the cluster.
NOT_SENT = (OperationalError, TransportError, KafkaException)
NO_BROKER = "it has not reached a broker yet"
NO_SHARE_GROUPS = (
    "tasks run without share groups. For those, the cluster needs Kafka 4.2 with share.version=1, and the board the ACLs "
    "in docs/security.md; then restart the board"
)
IN_MEMORY = "memory://localhost"  # Kombu warns about a URL without a host.
# Celery's options for a worker that exchanges no messages with other workers.
ALONE = {"without_gossip": True, "without_mingle": True, "without_heartbeat": True}
# Without share groups: how long the worker waits for a message at a time, and for a broker's response when it connects.
WAIT_SECONDS = 2.0
SESSION_TIMEOUT_MS = 6000
# Without share groups: how long the producer keeps a job while no broker takes it.
DELIVERY_TIMEOUT_MS = 60_000
VALKEY_TIMEOUT_SECONDS = 2.0
# Takes or renews the lease that lets one replica schedule a job. With allow-oom, jobs that free memory run in a full Valkey.
# ARGV has the holder and the duration. Another holder's lease is taken over if its TTL is longer: the clock was then set back.
_HOLD_LEASE = """#!lua flags=allow-oom
local holder = redis.call('GET', KEYS[1])
if holder and holder ~= ARGV[1] and redis.call('TTL', KEYS[1]) <= tonumber(ARGV[2]) then return 0 end
redis.call('SET', KEYS[1], ARGV[1], 'EX', ARGV[2])
return 1
"""
_app_lock = threading.Lock()


def make_app() -> Celery:
    """Create the service's Celery application. Call `fit_to_cluster` before it connects."""
    # Skip Django's system checks, which would import all URLs and views.
    os.environ["CELERY_SKIP_CHECKS"] = "true"
    tasks_module = f"{settings.SERVICE}.tasks"
    app = Celery(settings.SERVICE, include=[tasks_module] if find_spec(tasks_module) else [])
    app.is_built_by_servicekit = True  # The outbox tells it from a project's own app by this.
    app.conf.update(
        broker_url=queues.url(),
        broker_transport_options=queues.options(),
        broker_connection_retry_on_startup=True,
        broker_connection_max_retries=None,
        task_default_queue=queue(),
        task_acks_late=True,
        task_reject_on_worker_lost=True,
        # Tasks store their results in the database. Remote control would cost every idle worker another connection.
        task_ignore_result=True,
        worker_enable_remote_control=False,
        worker_pool="solo",  # One task at a time in the worker's own process, because Kafka's clients do not survive a fork.
        worker_prefetch_multiplier=1,
        worker_hijack_root_logger=False,
        worker_redirect_stdouts=False,
        beat_scheduler=f"{__name__}:_Scheduler",  # The default scheduler would keep a file in the working directory.
        beat_schedule={name: _entry(name, seconds) for name, seconds in settings.JOBS.items()},
    )
    app.set_default()
    return app


@cache
def get_celery_application() -> Celery:
    """Return the process's Celery application, for a service's `celery.py`. Its worker and its beat first wait for a broker."""
    app = make_app()

    def connect(**_: Any) -> None:
        wait_for_cluster(threading.Event())

    for start in (signals.celeryd_init, signals.beat_init):
        start.connect(connect, weak=False)
    return app


def fit_to_cluster(app: Celery) -> None:
    """Switch to a fallback transport if the cluster has no share groups. Raises OperationalError if no broker responds."""
    has_share_groups = queues.has_share_groups()
    if has_share_groups is None:
        raise OperationalError(f"no broker answers at {bootstrap_servers()}")
    if not has_share_groups:
        app.conf.update(_classic_settings() if settings.JOBS else {"broker_url": IN_MEMORY, "broker_transport_options": {}})


def uses_share_groups(app: Celery) -> bool:
    return bool(app.conf.broker_url == queues.url())


def _classic_settings() -> dict[str, Any]:
    """Return Celery's settings for a cluster without share groups: kombu's Kafka transport, with a classic consumer group."""
    # The producer is idempotent, so that a batch that it resends after a timeout does not duplicate tasks.
    producer = {**kafka_options(), "message.timeout.ms": DELIVERY_TIMEOUT_MS, "enable.idempotence": True, "acks": "all"}
    consumer = {
        **kafka_options(),
        "group.id": queue(),
        "fetch.wait.max.ms": fetch_wait_ms(),
        "session.timeout.ms": SESSION_TIMEOUT_MS,
        "heartbeat.interval.ms": SESSION_TIMEOUT_MS // 3,
        **kafka_config.for_consumer(),
    }
    return {
        # This host is a placeholder. The URL can name only one broker, so the addresses are in `kafka_common_config`.
        "broker_url": "confluentkafka://cluster:9092",
        "broker_transport": "servicekit.tasks.job_transport:Transport",
        "broker_transport_options": {
            "wait_time_seconds": WAIT_SECONDS,
            # The Kafka client already blocks for WAIT_SECONDS, so kombu need not sleep between polls.
            "polling_interval": 0,
            # If kombu creates the topic, -1 gives it the broker's default.
            "replication_factor": -1,
            "kafka_common_config": {
                "bootstrap.servers": settings.KAFKA_BOOTSTRAP_SERVERS,
                "reconnect.backoff.max.ms": 1000,
                **kafka_options(),
            },
            "kafka_producer_config": with_failover(producer | kafka_config.for_producer()),
            "kafka_admin_config": kafka_config.for_producer(),
            "kafka_consumer_config": with_failover(consumer),
        },
        # This transport does not count deliveries, so with late acks a task that kills its worker would return forever.
        "task_acks_late": False,
    }


def _entry(task: str, seconds: int) -> dict[str, Any]:
    """A schedule entry. A run that still waits for a worker when the next one is due is dropped."""
    return {"task": task, "schedule": timedelta(seconds=seconds), "options": {"expires": seconds}}


def send_all() -> list[str]:
    """Queue all jobs of the service now; returns their names. Raises kombu's OperationalError if no broker responds."""
    for name, seconds in settings.JOBS.items():
        _configured_app().send_task(name, expires=seconds)
    return list(settings.JOBS)


def send(
    task: str,
    arguments: Sequence[object],
    task_id: str,
    keywords: Mapping[str, object] | None = None,
    options: Mapping[str, object] | None = None,
) -> None:
    """Send a task that a service has stored with `outbox.enqueue`, without retries. Raises one of NOT_SENT if it fails."""
    _configured_app().send_task(task, arguments, keywords, task_id=task_id, retry=False, **options or {})


def _configured_app() -> Celery:
    """Return the process's one app, so that sender and worker use the same transport. Raises OperationalError in an outage."""
    with _app_lock:
        return _create_app_once()


@cache
def _create_app_once() -> Celery:
    if find_spec(f"{settings.SERVICE}.celery"):
        import_module(f"{settings.SERVICE}.celery")  # It may change the app's configuration.
    app = get_celery_application()
    app.set_current()  # `shared_task` registers with the current app.
    fit_to_cluster(app)
    return app


def wait_for_cluster(stop: threading.Event) -> Celery | None:
    """Wait until a broker responds and return the Celery app, or return None if `stop` is set first."""
    while not stop.is_set():
        try:
            app = _configured_app()
        except OperationalError:
            stop.wait(RETRY_SECONDS)
        else:
            if not uses_share_groups(app):
                log.warning(NO_SHARE_GROUPS)
            return app
    return None


def _keep_logging(**_: Any) -> None:
    """Do nothing: Celery leaves logging alone if its signal `setup_logging` has a receiver."""


def _end_now(**_: Any) -> None:
    """Interrupt the worker at shutdown, and exit by force if it hangs. Celery would finish its job and then poll twice more."""
    timer = threading.Timer(STOP_TIMEOUT_SECONDS, os._exit, [0])
    timer.daemon = True
    timer.start()
    raise WorkerShutdown(0)


class _Scheduler(Scheduler):  # type: ignore[misc]
    """Sends the jobs whose lease it holds, and sleeps until the next is due. Celery's default would wake every second."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options | {"max_interval": None})
        self._holder = uuid.uuid4().hex

    def tick(self, *arguments: Any, **options: Any) -> Any:
        # If the clock was set back, a last run lies in the future, and Celery would send nothing until then. Reset it to now.
        for entry in self.schedule.values():
            if entry.last_run_at > (now := entry.default_now()):
                entry.last_run_at = now
                self.populate_heap()
        return super().tick(*arguments, **options)

    def apply_entry(self, entry: Any, producer: Any = None) -> None:
        # An entry that Celery has added itself has no interval in JOBS, so it is sent without a lease.
        if entry.name not in settings.JOBS or _hold_lease(entry.name, self._holder, settings.JOBS[entry.name]):
            super().apply_entry(entry, producer)


def _hold_lease(job: str, holder: str, seconds: int) -> bool:
    """Return whether this replica sends the job. The lease lasts one interval, so another takes over if a run is missed."""
    key = SCHEDULER_LEASE.format(service=settings.SERVICE, job=job)
    try:
        with client_for(settings.VALKEY_URL, VALKEY_TIMEOUT_SECONDS) as valkey:
            return bool(valkey.eval(_HOLD_LEASE, 1, key, holder, str(math.ceil(seconds))))
    except RedisError as error:
        log_failure(log, error, "sending %s without the scheduler's lease", job)
        return True  # A job that runs twice is harmless, unlike one that never runs.


class JobWorker:
    """Runs Celery's worker and its scheduler (beat) in one process, with a health server."""

    def __init__(self) -> None:
        self._app = make_app()
        self._is_ready = False
        self._beat: threading.Thread | None = None
        self._thread = threading.Thread(target=self._work, name="jobs", daemon=True)  # Only `running` starts it.
        self._access: Component | None = None  # The check of Kafka's login and ACLs, if BOARD_KAFKA_CONFIG is set.

    def run(self, host: str, port: int) -> int:
        """Run until SIGTERM or SIGINT, and return the exit status. Raises CannotListen if the address is not available."""
        # Until Celery installs its signal handlers, there is nothing to shut down gracefully.
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, lambda *_: os._exit(0))
        with bound(host, port):
            health = HealthServer(host, port, self.problems)
        health.start()
        self._connect()
        signals.setup_logging.connect(_keep_logging)
        signals.worker_ready.connect(self._ready)
        signals.worker_shutting_down.connect(_end_now)
        worker = self._app.Worker(quiet=True, loglevel=None, **ALONE)
        worker.start()
        health.stop()
        return int(worker.exitcode or 0)

    @contextmanager
    def running(self, host: str, port: int) -> Iterator[None]:
        """Run the jobs in a thread during the block, in a process that has other work too. Raises CannotListen like `run`."""
        with bound(host, port):
            health = HealthServer(host, port, self.problems)
        health.start()
        self._thread.start()
        try:
            yield
        finally:
            state.should_stop = 0  # This is how Celery's own handler of SIGTERM asks the worker to stop.
            self._thread.join(STOP_TIMEOUT_SECONDS / 2)
            health.stop()

    def wait(self) -> None:
        """Block until the thread that `running` has started ends."""
        self._thread.join()

    def _work(self) -> None:
        self._connect()
        # Unlike `Worker`, its base class installs no signal handlers, so it can run outside the main thread.
        self._app.WorkController(pool_cls="solo", ready_callback=lambda _: self._ready(), **ALONE).start()

    def _connect(self) -> None:
        """Wait for the cluster, and then start the check of the ACLs and beat."""
        # At first only the login is checked, because the required ACLs depend on the cluster's features.
        stop_login_check = self._check_access(access_to([]))
        self._app = wait_for_cluster(threading.Event())  # The event is never set: only a signal ends this wait early.
        stop_login_check.set()
        group, topics = (queues.group(), queues.topics()) if uses_share_groups(self._app) else (queue(), [queue()])
        self._check_access(access_to([(group, topics)], written=topics))  # Now also check the ACLs to read and write the queue.
        self.start_beat()

    def _check_access(self, access: Component | None) -> threading.Event:
        """Check the Kafka login and ACLs in a thread, until the returned event is set."""
        self._access, stop = access, threading.Event()
        if access is not None:
            threading.Thread(target=access.run, args=(stop,), daemon=True).start()
        return stop

    def start_beat(self) -> None:
        """Start beat in a thread. The process that `celery worker --beat` starts could outlive a killed worker."""
        beat = EmbeddedService(self._app, thread=True, scheduler_cls=_Scheduler)
        beat.start()
        self._beat = beat

    def _ready(self, **_: Any) -> None:
        self._is_ready = True

    def problems(self) -> Problems:
        """The reasons why jobs cannot run, by component."""
        problems = {} if self._is_ready else {"celery": NO_BROKER}
        if self._beat is not None and not self._beat.is_alive():
            problems["beat"] = "it has stopped and sends no jobs; see the log, and restart this process"
        if self._access is not None and (refusal := self._access.problem()):
            problems[self._access.name] = refusal
        return problems | check_valkey()
