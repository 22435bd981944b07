"""Periodic work of a node: flush logs, write checkpoints, delete old segments, compact logs, expire idle producers."""

from collections.abc import Callable

from tinykraft.clock.grace_period import GracePeriod
from tinykraft.clock.port import Clock, Timer
from tinykraft.config import BrokerConfig
from tinykraft.log.cleaner import LogCleaner
from tinykraft.log.log_manager import LogManager
from tinykraft.node.internal_logs import MARKER_FLUSH_MS, InternalLogs
from tinykraft.replication.manager import ReplicaManager


class Upkeep:
    def __init__(
        self,
        config: BrokerConfig,
        clock: Clock,
        logs: LogManager,
        replicas: ReplicaManager,
        cleaner: LogCleaner,
        *,
        internal: InternalLogs | None = None,
    ) -> None:
        self._clock = clock
        self._config = config
        self._timers: dict[int, Timer] = {}  # By index in `_tasks`.
        # Pairs of a function that returns the interval from the settings, and the task.
        self._tasks: list[tuple[Callable[[BrokerConfig], int], Callable[[], None]]] = [
            (lambda config: config.log_flush_offset_checkpoint_interval_ms, logs.flush_soon),
            (lambda config: config.replica_high_watermark_checkpoint_interval_ms, replicas.checkpoint_high_watermarks),
            (lambda config: config.log_retention_check_interval_ms, replicas.apply_retention),
            (
                lambda config: config.value("producer.id.expiration.check.interval.ms"),
                lambda: logs.expire_producers(self._config.producer_id_expiration_ms),
            ),
            (lambda config: max(config.log_cleaner_backoff_ms, 1), lambda: cleaner.clean(replicas.high_watermark_of)),
        ]
        self._grace_periods = {number: GracePeriod(clock) for number in (2, 3)}  # Retention and producer expiry.
        self._log_tasks = (logs.flush_soon, replicas.apply_retention)  # Those that log.initial.task.delay.ms applies to.
        if internal is not None:  # The coordinators' topics have their own compaction, and fsyncs of transaction markers.
            self._tasks += [
                (lambda config: max(config.log_cleaner_backoff_ms, 1), internal.clean),
                (lambda config: MARKER_FLUSH_MS, internal.flush_markers),
            ]

    def reconfigure(self, config: BrokerConfig) -> None:
        """Apply changed settings. A task whose interval has changed restarts its timer."""
        before, self._config = self._config, config
        for number, (interval_ms, _) in enumerate(self._tasks):
            if number in self._timers and interval_ms(before) != interval_ms(config):
                self._timers[number].cancel()
                self._schedule(number)

    def start(self) -> None:
        first_ms = self._config.given.get("log.initial.task.delay.ms")
        for number, (_, task) in enumerate(self._tasks):
            self._schedule(number, first_ms if task in self._log_tasks else None)

    def _schedule(self, number: int, delay_ms: int | None = None) -> None:
        interval_ms = self._tasks[number][0](self._config) if delay_ms is None else delay_ms
        self._timers[number] = self._clock.call_at(self._clock.monotonic_ms() + interval_ms, lambda: self._run(number))

    def _run(self, number: int) -> None:
        interval_ms, task = self._tasks[number]
        if number not in self._grace_periods or not self._grace_periods[number].applies(interval_ms(self._config)):
            task()
        self._schedule(number)

    def stop(self) -> None:
        for timer in self._timers.values():
            timer.cancel()
        self._timers.clear()
