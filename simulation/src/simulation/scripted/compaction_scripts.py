"""Fault scripts that write to a simulated compacted topic at dangerous moments of log compaction.

Each script drives a running cluster (`run`) and asserts nothing: `CompactedTopic`, a client that keeps reading the topic, checks
the results. That client also writes in the background, with other keys and no tombstones.
"""

from tinykraft.log.file_names import CLEANED  # the suffix of a segment that is being rewritten

from simulation.compacted import CompactedTopic
from simulation.replicas import COMPACTED  # the topic's name
from simulation.scripted.cluster_scenario import ScriptedCluster
from simulation.world import DATA, Host

# Long enough to write a record meanwhile. If longer, a compaction round outlasts segment.ms, and the active segment rolls.
SLOW_FSYNC_MS = 10
REWRITES_MAX = 100


def key_is_deleted_behind_a_reader(run: ScriptedCluster) -> None:
    """Pause a reader that has read a value, delete the key, and resume only after the tombstone has been compacted."""
    topic = _topic(run)
    _write(run, b"deleted", b"value")
    run.wait_until("the reader has the value", lambda: b"deleted" in topic.found)
    topic.hesitates = True  # pauses the reader
    try:
        _wait_for_compaction(run, _write(run, b"deleted", None))
    finally:
        topic.hesitates = False


def keys_are_written_twice(run: ScriptedCluster) -> None:
    """Write two values of a key into one compaction round. Do it for two keys, as a segment may roll between two values."""
    offsets = [_write(run, key, value) for key in (b"first", b"second") for value in (b"old", b"new")]
    _wait_for_compaction(run, offsets[-1])


def keys_are_written_during_compaction(run: ScriptedCluster) -> None:
    """For two compaction rounds, append a record while each rewritten segment waits for its fsync."""
    leader = _leader(run)
    leader.storage.fsync_delay_ms = SLOW_FSYNC_MS
    for _ in range(2):
        _write_during_a_round(run, leader)


def _write_during_a_round(run: ScriptedCluster, leader: Host) -> None:
    offset = _write(run, b"first", b"value")

    def is_rewriting() -> bool:
        return any(name.endswith(CLEANED) for name in leader.storage.inside(f"{DATA}/{COMPACTED}-0"))

    for number in range(REWRITES_MAX):
        run.wait_until("a segment is rewritten, or the round is over", lambda: is_rewriting() or _compacted_end(leader) > offset)
        if not is_rewriting():
            return
        _write(run, b"key-%d" % number, b"value")


def _topic(run: ScriptedCluster) -> CompactedTopic:
    assert run.compacted is not None, "these scripts run in the kind cluster-compacted"
    return run.compacted


def _leader(run: ScriptedCluster) -> Host:
    return run.leader(run.key_of(COMPACTED, 0))


def _write(run: ScriptedCluster, key: bytes, value: bytes | None) -> int:  # returns the offset; None is a tombstone
    return int(run.complete(f"written {key!r}", _topic(run), _topic(run).write(key, value)))


def _compacted_end(host: Host) -> int:  # the offset up to which this host has compacted the log
    assert host.broker is not None
    return host.broker.logs.logs[COMPACTED, 0].first_dirty_offset


def _wait_for_compaction(run: ScriptedCluster, offset: int) -> None:
    leader = _leader(run)
    run.wait_until(f"the log is compacted beyond {offset}", lambda: _compacted_end(leader) > offset)


SCRIPTS = (key_is_deleted_behind_a_reader, keys_are_written_twice, keys_are_written_during_compaction)
