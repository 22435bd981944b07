"""The transaction coordinator's state machine for one partition of `__transaction_state`, like Kafka's TransactionStateManager.

It appends the states that the module `decisions` chooses to `journal`, that partition's log, and responds only once they are
committed. A transaction is "prepared" when commit or abort is decided. It then has an entry in `endings` until its markers, and
after them its Complete record, are written. Generators are background work, and yield to let the event loop serve requests.
"""

import logging
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import partial

from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import NO_PRODUCER_ID
from tinykraft_wire.record.records import Record

from tinykraft.clock.port import Timer
from tinykraft.coordinator.journal import Journal
from tinykraft.metadata.features import transaction_version
from tinykraft.transaction import decisions, records
from tinykraft.transaction.decisions import Decide, NeedsProducerId, OnResponse, ResponseData, Situation, StillEnding
from tinykraft.transaction.markers import MarkerDelivery
from tinykraft.transaction.metadata import PREPARED, State, TransactionMetadata
from tinykraft.transaction.ports import Node

log = logging.getLogger("tinykraft.transaction")
# A client that gets CONCURRENT_TRANSACTIONS backs off far longer than markers take. So up to HELD_MAX requests wait for the
# markers, but only until HOLD_MS after the outcome was decided, so that a stuck transaction blocks nobody (docs/adr/0054).
HOLD_MS, HELD_MAX = 200, 1000
COMPLETE_RETRY_MS = 100
# Limits for the whole node: the memory of ids (each is its name plus `BYTES_PER_ID`), and the partitions of open transactions.
ID_BYTES_MAX, BYTES_PER_ID = 256 * 1024 * 1024, 350
OPEN_PARTITIONS_MAX = 1_000_000
WARNING_INTERVAL_MS = 60_000
# How many records one step of background work decodes, and how many ids it scans.
DECODED_PER_STEP, SEEN_PER_STEP = 50, 500
TOMBSTONE_BYTES_PER_STEP = 4096


@dataclass(slots=True)
class Ending:
    """A prepared transaction, and the requests that wait for its end."""

    markers: MarkerDelivery
    hold_until_ms: int
    held: list[tuple[Decide, OnResponse]] = field(default_factory=list)
    hold_timer: Timer | None = None

    def release(self) -> list[tuple[Decide, OnResponse]]:
        if self.hold_timer is not None:
            self.hold_timer.cancel()
        held, self.held, self.hold_timer = self.held, [], None
        return held

    def refuse(self, error: ErrorCode) -> None:
        for _, on_answer in self.release():
            on_answer(ResponseData(error))


class TransactionShard:
    """The transactional ids of one partition. Other classes may only read `transactions`, `ongoing` and `endings`."""

    def __init__(self, node: Node, journal: Journal) -> None:
        self.journal = journal
        self.transactions: dict[str, TransactionMetadata] = {}
        self.ongoing: dict[str, None] = {}
        self.endings: dict[str, Ending] = {}
        self._node = node
        self._elected_ms = node.clock.monotonic_ms()
        # While loading, the last value of each key: it holds the whole state, so the others need not be decoded.
        self._loaded: dict[bytes, bytes] = {}
        # This partition's share of the node's metrics.
        self._id_bytes = self._open_partitions = 0

    @property
    def stored_items(self) -> int:
        """How many transactional ids are in memory, also during a load."""
        return len(self.transactions) + len(self._loaded)

    def replay(self, record: Record, producer_id: int) -> None:
        key = record.key or b""
        records.check_known(key, record.value)
        if record.value is None:
            self._loaded.pop(key, None)
        else:
            self._loaded[key] = record.value

    def replay_marker(self, producer_id: int, *, committed: bool) -> None:
        """Do nothing: the loader requires this method, but `__transaction_state` itself is never written transactionally."""

    def on_loaded(self) -> Iterator[None]:
        while self._loaded:
            try:
                transactional_id, metadata = records.decode(*self._loaded.popitem())
            except MalformedMessage as error:
                log.warning("skipped a record of %s: %s", self.journal, error)
            else:
                self._put(transactional_id, metadata)
                if metadata.state in PREPARED:
                    self.endings[transactional_id].markers.start()
            if len(self._loaded) % DECODED_PER_STEP == 0:
                yield
        self._loaded = {}
        metrics = self._node.figures
        metrics.load_ms_max = max(metrics.load_ms_max, self._node.clock.monotonic_ms() - self._elected_ms)

    def on_unloaded(self) -> None:
        self._add_usage(-self._id_bytes, -self._open_partitions)
        for ending in list(self.endings.values()):
            ending.refuse(ErrorCode.NOT_COORDINATOR)

    def submit(self, transactional_id: str, decide: Decide, on_answer: OnResponse, spare_id: int = NO_PRODUCER_ID) -> None:
        """Run `decide` on the id's state, write the new state, and call `on_answer` once, when that write is committed."""
        level = transaction_version(self._node.image())
        try:
            decision = decide(Situation(self.transactions.get(transactional_id), self._node.clock.wall_ms(), level, spare_id))
            for metadata in decision.records:
                self._check_room(transactional_id, metadata)
                self._write(transactional_id, metadata)
            response = decision.response
        except KafkaError as error:
            response = ResponseData(error.code)
        except NeedsProducerId:
            self._node.next_producer_id(partial(self._submit_with_id, transactional_id, decide, on_answer))
            return
        except StillEnding:
            self._hold(self.endings[transactional_id], decide, on_answer)
            return
        self.journal.when_committed(lambda code: on_answer(response if code is ErrorCode.NONE else ResponseData(code)))

    def _submit_with_id(
        self, transactional_id: str, decide: Decide, on_answer: OnResponse, code: ErrorCode, spare_id: int
    ) -> None:
        if code is not ErrorCode.NONE or not self.journal.is_open:
            on_answer(ResponseData(code if self.journal.is_open else ErrorCode.NOT_COORDINATOR))
        else:
            self.submit(transactional_id, decide, on_answer, spare_id)

    def _hold(self, ending: Ending, decide: Decide, on_answer: OnResponse) -> None:
        left_ms = ending.hold_until_ms - self._node.clock.monotonic_ms()
        if left_ms <= 0 or len(ending.held) >= HELD_MAX:
            on_answer(ResponseData(ErrorCode.CONCURRENT_TRANSACTIONS))
            return
        ending.held.append((decide, on_answer))
        if ending.hold_timer is None:
            ending.hold_timer = self.journal.after(left_ms, partial(ending.refuse, ErrorCode.CONCURRENT_TRANSACTIONS))

    def _write(self, transactional_id: str, metadata: TransactionMetadata) -> None:
        """Write and apply a new state. Raises KafkaError, with nothing changed, if the log rejects it."""
        record = records.encode_key(transactional_id), records.encode_value(metadata, transaction_version(self._node.image()))
        code = self.journal.write([record], apply=partial(self._put, transactional_id, metadata))
        if code is not ErrorCode.NONE:
            raise KafkaError(code)
        if metadata.state in PREPARED:
            self.endings[transactional_id].markers.start()

    def _put(self, transactional_id: str, metadata: TransactionMetadata) -> None:
        before = self.transactions.get(transactional_id)
        self.transactions[transactional_id] = metadata
        if before is None:
            self._add_usage(_bytes_of(transactional_id), len(metadata.partitions))
        else:
            self._add_usage(0, len(metadata.partitions) - len(before.partitions))
        if metadata.state is State.ONGOING:
            self.ongoing[transactional_id] = None
        else:
            self.ongoing.pop(transactional_id, None)
        if metadata.state in PREPARED:
            markers = MarkerDelivery(self._node, self.journal, metadata, partial(self._complete, transactional_id))
            self.endings[transactional_id] = Ending(markers, self._node.clock.monotonic_ms() + HOLD_MS)
        else:
            self.endings.pop(transactional_id, None)

    def _complete(self, transactional_id: str) -> None:
        """Write the Complete record and resume the held requests, whose records follow it and are committed along with it."""
        ending, completed = (
            self.endings[transactional_id],
            self.transactions[transactional_id].completed(self._node.clock.wall_ms()),
        )
        try:
            self._write(transactional_id, completed)
        except KafkaError:
            self.journal.after(COMPLETE_RETRY_MS, partial(self._complete, transactional_id))
            return
        if completed.state is State.COMPLETE_COMMIT:
            self._node.figures.commits += 1
        else:
            self._node.figures.aborts += 1
        for decide, on_answer in ending.release():
            self.submit(transactional_id, decide, on_answer)

    def _add_usage(self, id_bytes: int, open_partitions: int) -> None:
        self._id_bytes += id_bytes
        self._open_partitions += open_partitions
        self._node.figures.id_bytes += id_bytes
        self._node.figures.open_partitions += open_partitions

    def _check_room(self, transactional_id: str, metadata: TransactionMetadata) -> None:
        """Raise KafkaError if a change would exceed a limit. Known ids keep working, and transactions can always end."""
        metrics, before = self._node.figures, self.transactions.get(transactional_id)
        if before is None and metrics.id_bytes + _bytes_of(transactional_id) > ID_BYTES_MAX:
            self._warn(
                f"refused the new transactional id {transactional_id[:100]!r}: those of this broker fill "
                f"{ID_BYTES_MAX >> 20} MiB; let producers reuse their ids, or lower transactional.id.expiration.ms"
            )
            # Not about authorization: it is the only error code on which every client gives up instead of retrying.
            raise KafkaError(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
        added = len(metadata.partitions) - len(before.partitions) if before is not None else 0
        if added > 0 and metrics.open_partitions + added > OPEN_PARTITIONS_MAX:
            self._warn(
                f"open transactions have {OPEN_PARTITIONS_MAX} partitions: {transactional_id[:100]!r} waits until some end"
            )
            raise KafkaError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)  # Clients retry after this error.

    def _warn(self, text: str) -> None:
        metrics, now_ms = self._node.figures, self._node.clock.monotonic_ms()
        if metrics.warned_ms is None or now_ms - metrics.warned_ms >= WARNING_INTERVAL_MS:
            metrics.warned_ms = now_ms
            log.warning("%s", text)

    def scan(self, ids: list[str]) -> Iterator[tuple[str, TransactionMetadata] | None]:
        """Yield each of `ids` that is still known when it is reached, and None wherever a step should end."""
        for number, transactional_id in enumerate(ids, start=1):
            if not self.journal.is_open:
                return
            if (metadata := self.transactions.get(transactional_id)) is not None:
                yield transactional_id, metadata
            if number % SEEN_PER_STEP == 0:
                yield None

    def abort_timed_out(self) -> Iterator[None]:
        """Abort the transactions that have timed out. One whose write fails is found again in the next run."""
        now_ms = self._node.clock.wall_ms()
        for found in self.scan(list(self.ongoing)):
            if found is None:
                yield
            elif found[1].has_timed_out(now_ms):
                self.submit(found[0], decisions.abort_if_timed_out, partial(self._timed_out, *found))
                yield

    def _timed_out(self, transactional_id: str, metadata: TransactionMetadata, response: ResponseData) -> None:
        if response.error is ErrorCode.NONE:
            self._node.figures.timeouts += 1
            text = "aborted the transaction of %r: it was open for more than its transaction.timeout.ms=%d"
            log.info(text, transactional_id[:100], metadata.timeout_ms)

    def expire_idle(self, since_ms: int) -> Iterator[None]:
        """Forget the ids without an open transaction that have not changed since then."""
        keys: dict[str, bytes] = {}
        size = 0
        for found in self.scan(list(self.transactions)):
            if found is not None and found[1].is_idle_since(since_ms):
                key = keys[found[0]] = records.encode_key(found[0])
                size += len(key)
            if found is None or size >= TOMBSTONE_BYTES_PER_STEP:
                # Delete them before the step ends, since one of them may be in use again afterwards.
                self._forget(keys)
                keys, size = {}, 0
                yield
        self._forget(keys)

    def _forget(self, keys: dict[str, bytes]) -> None:
        def apply() -> None:
            for transactional_id in keys:
                del self.transactions[transactional_id]
                self._add_usage(-_bytes_of(transactional_id), 0)

        self.journal.write([(key, None) for key in keys.values()], apply=apply)

    def hurry_markers(self) -> Iterator[None]:
        """Retry all unsent markers now, without their backoff, because partition leaders may have changed."""
        for number, ending in enumerate(list(self.endings.values()), start=1):
            is_waiting = bool(ending.markers.unsent)
            ending.markers.hurry()
            if is_waiting or number % SEEN_PER_STEP == 0:
                yield


def _bytes_of(transactional_id: str) -> int:
    return BYTES_PER_ID + len(transactional_id) * (1 if transactional_id.isascii() else 4)
