"""Runs the inbox's consumers in the calling thread until they have read everything. It is for tests, so retries do not wait."""

import threading

from servicekit.config.project import bootstrap_servers
from servicekit.inbox.handling import declared_groups, make_consumer, make_inbox
from servicekit.inbox.starting import COMMITTED, Places


def catch_up(stop: threading.Event) -> bool:
    """Let each group read to the present ends of its topics, or until `stop` is set. Return whether any group was behind."""
    were_behind = [_catch_up(group, stop) for group in declared_groups()]
    return any(were_behind)


def _catch_up(group: str, stop: threading.Event) -> bool:
    inbox = make_inbox(group)
    places = Places(bootstrap_servers(), group, inbox.topics)
    partitions = places.partitions()
    ranges = places.topics.committed_ranges(partitions) if partitions else {}
    ends = {partition: offsets.stop for partition, offsets in ranges.items() if offsets}

    def is_at_ends() -> bool:
        return all((position or 0) >= ends[partition] for partition, position in inbox.store.positions(list(ends)).items())

    if is_at_ends():
        return False
    # Tests share a broker, but each begins with empty tables. The committed offsets say what earlier tests have read.
    make_consumer(group, start=COMMITTED, waits=False).consume(stop, is_done=is_at_ends)
    return True
