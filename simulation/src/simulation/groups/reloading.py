"""Checks in the simulation that a group or share coordinator's state in memory equals what it would load from its log.

Each coordinator's log is replayed from its disk into a new state machine, which writes nothing, and the two are compared. This is
the only check of groups that inspects a broker's memory. Classic groups are left out, because their state is ahead of their log.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from tinykraft.coordinator.journal import Journal
from tinykraft.coordinator.runtime import CoordinatorRuntime
from tinykraft.group.group import GroupType
from tinykraft.group.shard import Shard
from tinykraft.storage.simulated_nodes import Inode
from tinykraft_wire.record.batch import NO_PRODUCER_ID, iter_batches
from tinykraft_wire.record.records import Record, iter_records

from simulation.oracle import InvariantBroken
from simulation.world import Host

# The attributes of consumer groups and share groups that are stored in records.
STORED = (
    *("type", "epoch", "metadata_hash", "assignment_epoch", "members", "targets", "subscriptions"),
    *("static_members", "resolved_regexes", "partitions"),
)


def check_reloading(hosts: Sequence[Host]) -> int:
    """Returns how many coordinators were compared. Raises InvariantBroken if a reloaded state differs from the running one."""
    count = 0
    for host in hosts:
        if host.broker is None or not host.ready:
            continue
        groups, persister = host.broker.services.groups.runtime, host.broker.services.persister_in_use
        for index, coordinator in groups.machines.items():  # one state machine per partition of `__consumer_offsets`
            loaded = Shard(_closed_journal(host, groups, index))
            for record in _records(host, groups.topic.name, index):
                loaded.replay(record, NO_PRODUCER_ID)
            list(loaded.finish_loading())  # runs the generator to its end
            _compare(f"{groups.topic.name}-{index} on {host.name}", _groups_of(coordinator.shard), _groups_of(loaded))
            count += 1
        if persister is not None:  # the broker's service that stores the state of share groups
            shares = persister.coordinator.runtime
            for index, shard in shares.machines.items():
                reloaded = type(shard)(persister.coordinator.node, _closed_journal(host, shares, index))
                for record in _records(host, shares.topic.name, index):
                    reloaded.replay(record, NO_PRODUCER_ID)
                _compare(f"{shares.topic.name}-{index} on {host.name}", _states_of(shard), _states_of(reloaded))
                count += 1
    return count


def _closed_journal(host: Host, runtime: CoordinatorRuntime[Any], index: int) -> Journal:
    """Return the writer that a state machine needs for its log partition, closed so that nothing is written."""
    journal = Journal(runtime.topic, index, -1, host.clock)  # -1: no leader epoch
    journal.close()
    return journal


def _records(host: Host, topic: str, index: int) -> Iterator[Record]:
    """Yield a log's records directly from its files, bypassing disk faults. These runs commit no offsets in transactions."""
    assert host.broker is not None, "only a broker that runs coordinates"
    log = host.broker.logs.logs[topic, index]
    for name, file in sorted(host.storage.inside(log.directory).items()):
        if name.endswith(".log") and isinstance(file, Inode):
            for header, batch in iter_batches(bytes(file.content)):
                if log.log_start_offset < header.next_offset <= log.log_end_offset and not header.is_control:
                    yield from iter_records(batch, header)


def _groups_of(shard: Shard) -> dict[str, Any]:  # the offsets and stored attributes of all groups, by description
    found = {f"the offsets of group {name}": offsets for name, offsets in shard.offsets.items()}
    modern = {name: group for name, group in shard.groups.items() if group.type is not GroupType.CLASSIC}
    return found | {f"{part} of group {name}": getattr(group, part, None) for name, group in modern.items() for part in STORED}


def _states_of(shard: Any) -> dict[str, Any]:  # by share partition: its merged state, and the highest leader epoch seen
    return {f"the state of {key}": (known.whole(), known.fence) for key, known in shard.states.items()}


def _compare(where: str, running: dict[str, Any], loaded: dict[str, Any]) -> None:
    for what in running | loaded:
        if running.get(what) != loaded.get(what):
            raise InvariantBroken(f"{where} loads differently: {what} is {running.get(what)}, and would be {loaded.get(what)}")
