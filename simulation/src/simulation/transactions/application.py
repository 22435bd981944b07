"""The simulation's exactly-once workload: its topics, two transactional workers, and a reader for each output partition.

Workers that end are replaced. After the faults, every input must be processed, no transaction may stay open, and the group's
offsets must be after the last input. Methods that return a `Script` are generators that yield the steps they wait for. A worker
reads `INPUTS`, and writes to `OUTPUTS` and to the compacted topic `LATEST`. `history` records and checks how each transaction
ended, and `late` replays the workers' requests.
"""

import contextlib
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from uuid import UUID

from tinykraft.core import Result
from tinykraft.metadata.records import TRANSACTION_FEATURE
from tinykraft.transaction.decisions import Decision, ResponseData, Situation
from tinykraft.transaction.metadata import LAST_CLIENT_EPOCH, State
from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.messages.list_transactions import ListTransactionsRequest
from tinykraft_wire.protocol.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest, UpgradeType

from simulation.admin import Admin
from simulation.oracle import InvariantBroken
from simulation.producer import Pace, Producer
from simulation.replicas import LATEST
from simulation.script import RETRY_MS, CheckedClient, Script
from simulation.transactions.history import History, Place
from simulation.transactions.late import LateRequests
from simulation.transactions.logs import check_disk
from simulation.transactions.producer import OLDER, VERSION_2, Protocol
from simulation.transactions.reader import DELETE_RETENTION_MS, Reader
from simulation.transactions.worker import (
    INPUTS,
    OUTPUTS,
    PARTITIONS,
    REQUEST_TIMEOUT_MS,
    ApplicationContext,
    Worker,
    stable_offsets,
)
from simulation.world import Host

COMPACTED_SOON = {"segment.ms": "1500", "min.cleanable.dirty.ratio": "0.01"}
# The partition count and the settings of each topic.
TOPICS: Mapping[str, tuple[int, Mapping[str, str]]] = {
    INPUTS: (PARTITIONS, {}),
    OUTPUTS: (PARTITIONS, {"segment.ms": "2000"}),
    LATEST: (1, {"cleanup.policy": "compact", "delete.retention.ms": str(DELETE_RETENTION_MS), **COMPACTED_SOON}),
}
PACE = Pace(records_max=4, pause_ms_max=1400, long_every=10**9, filler_max=0)
SUPERVISED_EVERY_MS = 200
OPEN_STATES = ("Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence")


class Application(CheckedClient):
    """Runs and checks the workload. The first worker uses the older transaction protocol, the second version 2 (KIP-890)."""

    def __init__(self, admin: Admin, hosts: Sequence[Host]) -> None:
        super().__init__(admin.simulation, admin.oracle, "application", admin.brokers)
        self.request_timeout_ms = REQUEST_TIMEOUT_MS
        self._admin = admin
        self._hosts = hosts
        self.history = History()
        self.late = LateRequests(self.simulation, self.history, self.brokers)
        self.topic_ids: dict[str, UUID] = {}
        self.context = ApplicationContext(
            self.simulation, self.oracle, self.brokers, self.topic_ids, self.history, self.late, lambda *arguments: None
        )
        self.as_group = False  # whether the workers form a consumer group; otherwise each has a fixed partition
        self.on_worker: Callable[[Worker], None] = lambda worker: None  # called for each new worker
        self.workers: list[Worker] = []  # the newest worker in each of the two slots
        self.everybody: list[Worker] = []  # all workers that were ever started; those that have ended have `left`
        self.readers: list[Reader] = []
        self.make_reader: Callable[[ApplicationContext, Place], Reader] = Reader  # a `Place` is a topic and a partition
        self.is_supervised = True  # whether a worker that has ended is replaced automatically
        self.is_done = False

    def set_up(self) -> Script:
        """Create the topics and start the clients; returns the producer of the inputs."""
        for name, (partitions, settings) in TOPICS.items():
            self.topic_ids[name] = yield from self._admin.create_topic(name, partitions, settings)
        self.readers = [
            self.make_reader(self.context, (name, index)) for name in (OUTPUTS, LATEST) for index in range(TOPICS[name][0])
        ]
        self.workers = [self._start(0, "job-0", OLDER), self._start(1, "job-1", VERSION_2)]
        self._supervise()
        self._source = Producer(
            self.simulation,
            self.oracle,
            "source",
            self.brokers,
            topic=INPUTS,
            topic_id=self.topic_ids[INPUTS],
            partitions=PARTITIONS,
            idempotent=True,
            pace=PACE,
        )
        self._source.request_timeout_ms = REQUEST_TIMEOUT_MS
        return self._source

    def _start(self, number: int, transactional_id: str, protocol: Protocol) -> Worker:
        fixed_partition = None if self.as_group else number
        worker = Worker(self.context, f"worker-{len(self.everybody)}", transactional_id, protocol, fixed_partition)
        self.everybody.append(worker)
        self.on_worker(worker)
        return worker

    def replace(self, number: int) -> Worker:
        """Start the successor of a worker, alive or not. In a group it may have another transactional id."""
        old_producer = self.workers[number].producer
        transactional_id, protocol = old_producer.transactional_id, old_producer.protocol
        if self.as_group and self.rng.randrange(3) == 0:
            transactional_id = f"job-{len(self.everybody)}"
        # Sometimes upgrade to version 2, once all workers with this id have ended. Never downgrade: if a successor with the older
        # protocol bumped the epoch, a surviving version 2 worker would mistake that bump for the result of its own EndTxn.
        if (
            self.is_supervised
            and self.rng.randrange(8) == 0
            and all(worker.left for worker in self._workers_with(transactional_id))
        ):
            protocol = VERSION_2
        self.workers[number] = self._start(number, transactional_id, protocol)
        return self.workers[number]

    def _workers_with(self, transactional_id: str) -> list[Worker]:
        return [worker for worker in self.everybody if worker.producer.transactional_id == transactional_id]

    def _supervise(self) -> None:
        for number, worker in enumerate(self.workers):
            if worker.left and self.is_supervised:
                self.replace(number)
        self.simulation.later(self.rng.randint(0, 2 * SUPERVISED_EVERY_MS), self._supervise)

    def use_up_epochs(self, worker: Worker, *, left: int) -> None:
        """Advance a worker's producer epoch until only `left` epochs remain, unless it has an open transaction."""
        transactional_id = worker.producer.transactional_id

        # No request can do this, so the change is submitted directly to the coordinator's state machine.
        def decide(situation: Situation) -> Decision:
            current = situation.settled()  # the coordinator's state of this id; raises while a transaction is ending
            epoch = LAST_CLIENT_EPOCH - left
            if current.state is State.ONGOING or current.producer_epoch >= epoch:
                return Result(ResponseData())  # an empty response, and no record to append
            no_last_epoch = -1  # so that no request counts as the retry of this bump
            record = current.initialised(current.producer_id, epoch, no_last_epoch, current.timeout_ms, situation.now_ms)
            return Result(ResponseData(), [record])

        def submit(host: Host) -> None:
            if host.broker is not None and host.ready:
                with contextlib.suppress(KafkaError):  # This broker is not the coordinator.
                    shard = host.broker.services.transactions.runtime.find(transactional_id)
                    shard.submit(transactional_id, decide, lambda response: None)

        for host in self._hosts:
            host.clock.call_soon(partial(submit, host))

    def set_level(self, level: int) -> Script:
        """Try once to change the cluster's `transaction.version`. The workers keep their protocols."""
        update = FeatureUpdateKey(feature=TRANSACTION_FEATURE, max_version_level=level, upgrade_type=UpgradeType.SAFE_DOWNGRADE)
        response = yield self.send_request(UpdateFeaturesRequest(feature_updates=[update]))
        self.history.event_counts[f"transaction.version={level}"] += (
            not isinstance(response, Exception) and not response.error_code
        )

    def finish(self) -> None:
        """Let the workload finish after the faults. Until `is_done`, `doing` describes what is missing."""
        self.is_supervised = True
        for worker in self.everybody:
            worker.stops_at, worker.aborts, worker.is_delayed = None, 0, 0  # no more pauses, aborts or delays
        self.spawn(self._finish())

    def _finish(self) -> Script:
        """Wait until all inputs are processed, no transaction is open, the offsets are stable, and the readers have read all."""
        while (missing := self._unfinished()) is not None:
            self.doing = missing
            yield self.sleep(*RETRY_MS)
        for host in self.brokers:
            while (missing := (yield from self._open_at(host))) is not None:
                self.doing = missing
                yield self.sleep(*RETRY_MS)
        for reader in self.readers:
            reader.read_all()
        self.doing = "the offsets of the group are not stable"
        while (yield from stable_offsets(self, self.history, range(PARTITIONS))) is None:
            yield self.sleep(*RETRY_MS)
        for reader in self.readers:
            while not reader.has_read_all:
                self.doing = f"{reader.name} waits for {reader.doing}"
                yield self.sleep(*RETRY_MS)
        self.is_done = True

    def _unfinished(self) -> str | None:  # describes the work that is still missing, if any
        if not self.workers or self._source.unanswered or self.late.under_way:
            return "the application has not started, or requests are without an answer"
        doing = {worker.name: worker.doing for worker in self.everybody if not worker.left}
        for index in range(PARTITIONS):
            for offset in self.oracle.partition(self.topic_ids[INPUTS], index).known:
                if (index, offset) not in self.history.processed:
                    return f"input {offset} of partition {index} has no committed output; the workers wait for {doing}"
        return f"the workers wait for {doing}" if any(worker.transaction for worker in self.everybody) else None

    def _open_at(self, host: str) -> Script:  # describes a transaction that is still open at this broker, if any
        response = yield self.send_request(ListTransactionsRequest(state_filters=[*OPEN_STATES]), host=host)
        if isinstance(response, Exception) or response.error_code:
            return f"{host} does not list its transactions"
        return next(
            (f"{listed.transactional_id} stays {listed.transaction_state}" for listed in response.transaction_states), None
        )

    def check_end(self) -> None:
        """Check every disk against the history. Call it when all replicas are in sync. Raises InvariantBroken."""
        for host in self._hosts:
            check_disk(host, self.history)
        for transaction in self.history.transactions:
            if transaction.commit_asked and transaction.committed is None:
                raise InvariantBroken(f"no log has the records of {transaction.name}, which were acknowledged")
