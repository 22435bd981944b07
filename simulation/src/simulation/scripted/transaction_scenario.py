"""Helpers for fault scripts with Kafka transactions: they pause workers, find coordinators, wait for markers and hold responses.

A worker is a simulated exactly-once client. None aborts or is replaced unless the script says so.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from tinykraft.coordinator.runtime import partition_of
from tinykraft.metadata.topic_names import TRANSACTION_STATE
from tinykraft.network.simulated_transport import SimulatedTransport
from tinykraft.storage.port import Buffer
from tinykraft_wire.protocol.api_keys import ApiKey

from simulation.cluster import OFFSETS_PARTITIONS
from simulation.disk_view import PartitionKey
from simulation.script import RETRY_MS, Script  # a Script is a generator; `yield` waits like `await`
from simulation.scripted.cluster_scenario import ScriptedCluster
from simulation.transactions.application import Application
from simulation.transactions.history import Transaction
from simulation.transactions.late import Sent
from simulation.transactions.producer import OLDER, VERSION_2
from simulation.transactions.worker import Moment, Worker


class ScriptedTransactions(ScriptedCluster):
    """A scripted run with transactions. The first worker uses the older protocol, and the second version 2 (KIP-890)."""

    application: Application

    def _set_up_application(self, application: Application) -> Script:
        application.is_supervised = False
        # With all brokers ready, the partitions of a topic get different leaders.
        while not all(host.ready for host in self.hosts):
            yield self.admin.sleep(*RETRY_MS)
        yield from super()._set_up_application(application)

    def _is_at_work(self) -> bool:  # the script starts once both workers have committed
        return all(self.application.history.event_counts[f"commit in {protocol.name}"] for protocol in (OLDER, VERSION_2))

    def stop(self, worker: Worker, moment: Moment) -> Transaction:
        """Run until a worker reaches this moment of a transaction, pause it there, and return the transaction."""
        if worker.stands_at is moment:  # already paused there: let it run on to its next transaction
            worker.stops_at = None
            self.wait_until(f"{worker.name} goes on", lambda: worker.stands_at is None)
        worker.stops_at = moment
        self.wait_until(f"{worker.name} {moment.value}", lambda: worker.stands_at is moment)
        assert worker.transaction is not None, "every moment is part of a transaction"
        return worker.transaction

    def abort(self, worker: Worker) -> Transaction:
        """Let a worker write a whole transaction and abort it, and pause it there."""
        self.stop(worker, Moment.ENDING)
        worker.aborts = 1  # the probability that it aborts
        transaction = self.stop(worker, Moment.ENDED)
        worker.aborts = 0
        return transaction

    def let_commit(self, worker: Worker) -> None:
        """Resume a worker, and run until another of its transactions is committed."""
        worker.stops_at = None
        event_counts = self.application.history.event_counts
        self.wait_for_more(f"commits of {worker.name}", lambda: event_counts[f"commit in {worker.producer.protocol.name}"])

    def deliver_late(self, requests: Sequence[Sent]) -> None:  # sends recorded requests of the workers again
        for sent in requests:
            self.application.late.deliver(sent)

    def wait_for_late_requests(self) -> None:
        self.wait_until("the late requests are answered", lambda: not self.application.late.under_way)

    def let_read_all(self) -> None:  # runs until the `read_committed` consumers have read their partitions again from the start
        for reader in self.application.readers:
            reader.read_all()
        self.wait_until(
            "the readers have read everything", lambda: all(reader.has_read_all for reader in self.application.readers)
        )

    def state_partition(self, worker: Worker) -> PartitionKey:
        """The partition whose leader is the coordinator of a worker's transactions."""
        return self.key_of(TRANSACTION_STATE, partition_of(worker.producer.transactional_id, OFFSETS_PARTITIONS))

    def first_partition(self, transaction: Transaction) -> PartitionKey:
        """Return the first partition that a transaction writes to."""
        return self.key_of(*next(iter(transaction.outputs.values())).place)

    def wait_for_marker(self, key: PartitionKey) -> None:
        """Run until the leader has appended another transaction marker. Only one worker may be running."""
        log = self.log(self.leader(key), key)
        end = log.end
        self.wait_until("the leader has a marker", lambda: any(batch.is_control for batch in log.between(end, log.end)))

    @contextmanager
    def responses_held(self, api_key: ApiKey) -> Iterator[Callable[[], bool]]:
        """Keep brokers from reading the responses to their requests of this API. Yields a check for whether any is held."""
        held: list[SimulatedTransport] = []
        tap = self.wires.tap  # the hook that sees every write on the simulated network
        assert tap is not None, "the impostors listen"

        def hold(transport: SimulatedTransport, parts: Sequence[Buffer]) -> None:
            tap(transport, parts)
            is_between_brokers = {transport.local[0], transport.remote[0]} <= self.simulation.hosts.keys()
            # A write to a listener is a request, and bytes 4 and 5 of its frame are the API key.
            if is_between_brokers and transport.remote in self.wires.listeners and int.from_bytes(parts[0][4:6]) == api_key:
                transport.pause_reading()
                held.append(transport)

        self.wires.tap = hold
        try:
            yield lambda: bool(held)
        finally:
            self.wires.tap = tap
            for transport in held:
                transport.resume_reading()
