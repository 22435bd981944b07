"""Checks the transactions on a simulated broker's disk at the end of a run, by parsing its segments. In every replica:

- the epochs of a producer never decrease, and each of its transactions has a marker (the record that commits or aborts it)
- that marker agrees with the `history`, the outcomes observed so far, and so with the other partitions and replicas
- the index of aborted transactions covers their records, and no others
"""

from collections.abc import Iterable, Iterator, Sequence

from tinykraft.metadata.topic_names import CONSUMER_OFFSETS
from tinykraft_wire.record.batch import iter_batches
from tinykraft_wire.record.markers import read_marker
from tinykraft_wire.record.records import Record, iter_records

from simulation.oracle import InvariantBroken
from simulation.replicas import LATEST
from simulation.transactions.history import History
from simulation.transactions.worker import OUTPUTS
from simulation.world import Host

TOPICS = (OUTPUTS, LATEST, CONSUMER_OFFSETS)  # the topics that the simulated transactions write to


def check_disk(host: Host, history: History, topics: Sequence[str] = TOPICS) -> None:
    """Raises InvariantBroken if the logs on the disk violate an invariant."""
    assert host.broker is not None, "all brokers run at the end"
    files = sorted(host.storage.files().items())
    for (topic, index), log in host.broker.logs.logs.items():
        if topic not in topics:
            continue
        where = f"{topic}-{index} on {host.name}"
        segments = [content for path, content in files if path.startswith(f"{log.directory}/") and path.endswith(".log")]
        for producer_id, record, committed in _ended_records(where, segments):
            value, offset = record.value or b"", record.offset
            # Every value contains its transaction's name. `stored` also checks that an output has only one offset.
            transaction = history.named_in(value) if topic == CONSUMER_OFFSETS else history.stored(value, offset)
            history.ended(transaction, committed=committed, witness=f"the marker after offset {offset} of {where}")
            # The newest index entries are not in the file yet, so ask the broker. A committed record must not be listed.
            if committed == any(aborted.producer_id == producer_id for aborted in log.aborted_among(range(offset, offset + 1))):
                raise InvariantBroken(
                    f"{where}: the index of aborted transactions {'has' if committed else 'lacks'} offset {offset}"
                )


def _ended_records(where: str, segments: Iterable[bytes]) -> Iterator[tuple[int, Record, bool]]:
    """Every transactional record with its producer, and whether the producer's next marker commits it."""
    epochs: dict[int, int] = {}
    pending: dict[int, list[Record]] = {}
    for header, batch in (pair for content in segments for pair in iter_batches(content) if pair[0].is_transactional):
        producer_id = header.producer_id
        if header.producer_epoch < epochs.get(producer_id, 0):
            raise InvariantBroken(f"{where}: producer {producer_id} writes at {header.base_offset} in an epoch that has ended")
        epochs[producer_id] = header.producer_epoch
        if not header.is_control:
            pending.setdefault(producer_id, []).extend(iter_records(batch, header))
        elif (marker := read_marker(batch, header)) is not None:
            yield from ((producer_id, record, marker.committed) for record in pending.pop(producer_id, ()))
    for producer_id, records in pending.items():
        if records:
            raise InvariantBroken(f"{where}: the transaction of producer {producer_id} at {records[0].offset} stays open")
