"""Injects temporary faults into the disk and the file descriptors of a simulated broker's machine (a `Host`).

- `unreadable`: bad sectors in a segment, of a partition or of the metadata
- `busy-disk`: the fsyncs of many partitions are queued before the next one
- `cold-disk`: the page cache is empty, and reads from disk are slow
- `few-descriptors`: connections have used up almost all descriptors of the process
- `scanner`: another program holds half of the files, so Windows refuses to remove, rename or replace them

`occurrences` counts how often a broker actually ran into one of them.
"""

import random
from collections import Counter
from collections.abc import Callable, Iterable

from tinykraft.log.log_manager import CLEAN_SHUTDOWN
from tinykraft.metadata.topic_names import CLUSTER_METADATA
from tinykraft.storage.simulated import READ_DELAY_MS
from tinykraft.storage.simulated_nodes import Directory, Inode

from simulation.world import DATA, Host, Simulation

NAMES = ("unreadable", "busy-disk", "cold-disk", "few-descriptors")
LASTS_MS = (500, 6000)  # the shortest and the longest duration of a fault
SPARE_DESCRIPTORS_MAX = 4  # `few-descriptors` leaves fewer free descriptors than this


def strikes(simulation: Simulation, rng: random.Random) -> dict[str, Callable[[Host], None]]:
    """Return the function that injects each fault into a host, by the fault's name."""

    def for_a_while(end: Callable[[], None]) -> None:
        simulation.later(rng.randint(*LASTS_MS), end)

    def fail_reads(host: Host) -> None:
        logs = _logs(host)
        if logs:
            # Three times in four, damage a log that this host leads, because followers and consumers read that log soon.
            led = [name for name in logs if name in _led(host)]
            segments = logs[rng.choice(led if led and rng.randrange(4) else list(logs))]
            path, inode = rng.choice((segments[-1], segments[-1], rng.choice(segments)))  # mostly the newest segment
            start = rng.choice((0, rng.randrange(len(inode.content))))
            host.storage.fail_reads(path, start, rng.choice((None, None, start + rng.randint(1, 500))))  # None: to the end
            for_a_while(host.storage.heal_reads)

    def delay_fsyncs(host: Host) -> None:
        host.storage.delay_fsyncs(rng.randint(*LASTS_MS))

    def cool_down(host: Host) -> None:  # the fault `cold-disk`
        host.storage.drop_caches()
        host.storage.read_delay_ms = rng.choice((1, 20, 500))
        for_a_while(lambda: setattr(host.storage, "read_delay_ms", READ_DELAY_MS))

    def limit_descriptors(host: Host) -> None:
        if host.ready:
            host.storage.descriptors_max = host.storage.descriptors + rng.randrange(SPARE_DESCRIPTORS_MAX)
        for_a_while(lambda: setattr(host.storage, "descriptors_max", None))

    def scan(host: Host) -> None:
        host.storage.hold_files(path for path in host.storage.files() if rng.randrange(2))
        for_a_while(lambda: host.storage.hold_files(()))

    return dict(zip((*NAMES, "scanner"), (fail_reads, delay_fsyncs, cool_down, limit_descriptors, scan), strict=True))


def _led(host: Host) -> set[str]:
    """The directories of the partitions that a host leads."""
    if host.broker is None or not host.ready or not host.config.is_broker:
        return set()
    partitions = host.broker.services.replicas.partitions
    return {f"{topic}-{index}" for (topic, index), partition in partitions.items() if partition.is_leader}


def _logs(host: Host) -> dict[str, list[tuple[str, Inode]]]:
    """Return the paths and files of the non-empty segments by directory, oldest first."""
    found = {}
    for name, directory in sorted(host.storage.inside(DATA).items()):
        if isinstance(directory, Directory):
            files = [
                (f"{DATA}/{name}/{file}", inode) for file, inode in sorted(directory.entries.items()) if file.endswith(".log")
            ]
            segments = [(path, inode) for path, inode in files if isinstance(inode, Inode) and inode.content]
            if segments:
                found[name] = segments
    return found


def mend(host: Host) -> None:  # ends the host's read errors, slow reads, descriptor limit and scanner
    host.storage.hold_files(())
    host.storage.heal_reads()
    host.storage.descriptors_max = None
    host.storage.read_delay_ms = READ_DELAY_MS


def is_excused(reason: str) -> bool:
    """Return whether a broker may exit for this reason: it cannot read or change its metadata, or remove its marker."""
    is_refused = "simulated read error" in reason or "simulated scanner" in reason
    return is_refused and (CLUSTER_METADATA in reason or f"scanner: '{DATA}/{CLEAN_SHUTDOWN}'" in reason)


def occurrences(hosts: Iterable[Host]) -> Counter[str]:
    found: Counter[str] = Counter()
    for host in hosts:
        found.update(host.storage.event_counts)
    return found
