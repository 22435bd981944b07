"""Injects random faults into the simulation's transactional workers: they die, pause, are replaced while alive, and abort.

It also exhausts their producer epochs, changes the cluster's `transaction.version`, and delivers their requests late, during a
later transaction. Half of the brokers' faults are timed to hit the end of a transaction. A worker is an exactly-once client, and
a `Moment` a point in its transaction at which it can be paused (`stops_at`). `plan` schedules the brokers' faults. To "strike" is
to inject a fault.
"""

from collections.abc import Callable

from simulation.faults import FaultPlan
from simulation.transactions.application import Application
from simulation.transactions.producer import TIMEOUT_MS
from simulation.transactions.worker import Moment, Worker

FAULTS = (*("worker-dies", "worker-pauses", "worker-is-replaced") * 2, "epochs-run-out", "level-changes")
# The intervals between two faults of workers, and between two faults of brokers.
PAUSE_MS, BROKERS_PAUSE_MS = (500, 3500), (500, 2200)
REACHED_MS = (0, 1500)  # the time in which a worker probably reaches the moment at which it is to pause
# The probabilities of an abort, of a delayed batch, and of a replayed request at each moment.
ABORTS, IS_DELAYED, LATE_REQUESTS = 0.15, 0.03, 0.2
AIMED, AS_GROUP = 1 / 2, 1 / 3  # the probabilities of a timed broker fault, and of a run whose workers form a consumer group


class WorkerFaults:
    """Injects faults into the application's workers until `plan` is over, and counts them in `plan`."""

    def __init__(self, application: Application, plan: FaultPlan) -> None:
        self._application = application
        self._plan = plan
        self._simulation = application.simulation
        self._rng = self._simulation.rng("worker faults")
        plan.pause_ms, plan.aimed = BROKERS_PAUSE_MS, AIMED
        application.as_group = self._rng.random() < AS_GROUP
        application.on_worker = self._make_unreliable
        application.context.reached = self._reached
        self._later(PAUSE_MS, self._strike)

    def _later(self, between_ms: tuple[int, int], callback: Callable[[], object]) -> None:
        def unless_over() -> None:
            if not self._plan.over:
                callback()

        self._simulation.later(self._rng.randint(*between_ms), unless_over)

    def _make_unreliable(self, worker: Worker) -> None:
        if not self._plan.over:
            worker.aborts, worker.is_delayed = ABORTS, IS_DELAYED

    def _reached(self, worker: Worker, moment: Moment) -> None:
        if self._plan.over:
            return
        if self._rng.random() < LATE_REQUESTS:
            self._application.late.deliver_any(worker.producer.transactional_id)
        if moment in (Moment.WRITTEN, Moment.ENDING):
            self._plan.strike_if_aimed()  # triggers a timed broker fault, if one is waiting

    def _strike(self) -> None:
        self._later(PAUSE_MS, self._strike)
        if not self._application.workers:
            return
        number = self._rng.randrange(len(self._application.workers))
        worker = self._application.workers[number]
        fault = self._rng.choice(FAULTS)
        self._plan.count(fault, worker.name)
        if fault == "epochs-run-out":
            self._application.use_up_epochs(worker, left=self._rng.randint(1, 4))
            return
        if fault == "level-changes":
            self._application.spawn(self._application.set_level(self._rng.randrange(3)))
            return
        worker.stops_at = self._rng.choice([*Moment, None] if fault != "worker-pauses" else [*Moment])
        if fault == "worker-dies":
            self._later(REACHED_MS, worker.kill)
        elif fault == "worker-is-replaced":
            self._later(REACHED_MS, lambda: self._application.replace(number))
        # Resume the worker even after the last fault, because the run may need more commits.
        self._simulation.later(self._rng.randint(REACHED_MS[1], 2 * TIMEOUT_MS), lambda: setattr(worker, "stops_at", None))
