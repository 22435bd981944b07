"""Computes the state that a Kafka coordinator would load from one replica of its partition, without the broker's loading code.

Replicas compact at different times, so their logs differ. The simulation checks that this state is still the same on all.
"""

from tinykraft.storage.simulated_nodes import Inode
from tinykraft_wire.record.batch import iter_batches
from tinykraft_wire.record.markers import read_marker
from tinykraft_wire.record.records import Record, iter_records

from simulation.world import DATA, Host


def stored_state(host: Host, topic: str, index: int) -> dict[bytes, bytes]:
    """Return the newest value of each key, such as a group's offset. Transactional records count only once committed."""
    counted: list[Record] = []
    pending: dict[int, list[Record]] = {}  # The records of open transactions, by producer id.
    for name, file in sorted(host.storage.inside(f"{DATA}/{topic}-{index}").items()):
        if not name.endswith(".log") or not isinstance(file, Inode):
            continue
        for header, batch in iter_batches(bytes(file.content)):
            if not header.is_transactional:
                counted += iter_records(batch, header)
            elif not header.is_control:
                pending.setdefault(header.producer_id, []).extend(iter_records(batch, header))
            elif (marker := read_marker(batch, header)) is not None:
                ended = pending.pop(header.producer_id, [])
                counted += ended if marker.committed else []
    newest = {record.key or b"": record.value for record in sorted(counted, key=lambda record: record.offset)}
    return {key: value for key, value in newest.items() if value is not None}  # None is a tombstone.
