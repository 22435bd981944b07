"""Tests of `LogManager`, which owns a log directory: its lock, partitions, checkpoints and clean-shutdown marker.

A stray is a partition directory that the cluster does not know; it is renamed ("set aside"), not deleted. `node.crash(seed)`
simulates a power cut, and `node.crash()` a killed process.

`ONE` and `TWO` are topic ids, of which `ONE` is the default. `node.partitions()` lists the partition directories. A checkpoint
file has a version line, a count line, and `topic partition offset` lines.
"""

import errno
import json
import logging
from collections.abc import Callable

import pytest
from tinykraft.log.checkpoints import encode_offsets
from tinykraft.log.failure import NameCollision, is_of_directory
from tinykraft.log.log_manager import CLEAN_SHUTDOWN, HIGH_WATERMARKS, LOG_STARTS, METADATA_TOPIC, RECOVERY_POINTS
from tinykraft.log.properties import DirectoryError
from tinykraft_wire.protocol.errors import KafkaError

from .directory import META, ONE, ROOT, TWO, Node, create
from .disk import Config, append, records


def test_directory_is_locked_against_a_second_node() -> None:
    node = Node()
    first = node.start()
    with pytest.raises(DirectoryError, match=rf"log\.dirs={ROOT} is used by another process"):
        node.start()
    first.release()
    node.start()


def test_meta_properties_survive_a_restart() -> None:
    node = Node()
    node.start()
    node.crash()
    assert node.start().meta == META


def test_a_partition_is_a_directory_with_its_topic_id() -> None:
    node = Node()
    logs = node.start()
    log = create(logs)
    assert create(logs) is log
    content = node.storage.read(f"{ROOT}/t-0/partition.metadata")
    assert content == b"version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAQ"


def test_clean_shutdown_marker_is_consumed_by_the_next_start() -> None:
    node = Node()
    logs = node.start()
    append(create(logs), 3)
    logs.close(clean=True, broker_epoch=7)
    assert json.loads(node.storage.read(f"{ROOT}/{CLEAN_SHUTDOWN}")) == {"version": 0, "brokerEpoch": 7}
    assert node.storage.read(f"{ROOT}/{RECOVERY_POINTS}") == b"0\n1\nt 0 3\n"
    again = node.start()
    assert again.clean
    assert not node.storage.exists(f"{ROOT}/{CLEAN_SHUTDOWN}")
    node.crash()
    assert not node.start().clean


@pytest.mark.parametrize("seed", range(8))
def test_power_cut_does_not_restore_the_clean_shutdown_marker(seed: int) -> None:
    """Otherwise the next start would skip the recovery of files that the power cut has torn."""
    node = Node()
    node.start().close(clean=True)
    node.start()
    node.crash(seed)
    assert not node.start().clean


def test_clean_stop_makes_every_file_durable() -> None:
    """This includes the topic id of a partition that was never flushed, without which it would become a stray."""
    node = Node()
    logs = node.start()
    append(create(logs), producer_id=5, producer_epoch=0, base_sequence=0)
    logs.close(clean=True)
    # `surviving` is what a power cut is certain to leave.
    files, surviving = node.storage.files(), node.storage.files(surviving=True)
    assert {f"{ROOT}/t-0/partition.metadata", f"{ROOT}/t-0/00000000000000000001.snapshot"} < files.keys()
    assert {path for path in files if files[path] != surviving.get(path)} <= {f"{ROOT}/.lock"}


def test_an_unclean_stop_leaves_no_marker() -> None:
    node = Node()
    logs = node.start()
    append(create(logs))
    logs.close(clean=False)
    assert CLEAN_SHUTDOWN not in node.names()
    assert len(records(create(node.start()))) == 1


def test_stop_on_a_full_disk_is_not_clean_but_keeps_the_records(caplog: pytest.LogCaptureFixture) -> None:
    node = Node()
    logs = node.start()
    append(create(logs), 3)
    append(create(logs, "u"), 3)
    node.storage.capacity_bytes = node.storage.used_bytes
    with caplog.at_level(logging.ERROR):
        logs.close(clean=True)
    assert "failed to close t-0 cleanly" in caplog.text
    assert CLEAN_SHUTDOWN not in node.names()
    node.storage.capacity_bytes = None
    again = node.start()
    assert [len(records(create(again, topic))) for topic in ("t", "u")] == [3, 3]


def test_flush_persists_all_logs_and_their_recovery_points() -> None:
    node = Node()
    logs = node.start()
    for topic in ("a", "b"):
        append(create(logs, topic), 2)
    logs.flush_soon()
    node.settle()
    assert node.storage.read(f"{ROOT}/{RECOVERY_POINTS}") == b"0\n2\na 0 2\nb 0 2\n"
    for seed in range(40):
        node.crash(seed)
        logs = node.start()
        assert [len(records(create(logs, topic))) for topic in ("a", "b")] == [2, 2], f"seed {seed}"


def test_recovery_points_are_stored_also_if_every_log_has_flushed_itself() -> None:
    """Otherwise a start after a crash would check everything that was written since the last clean stop."""
    node = Node()
    logs = node.start()
    log = create(logs)
    append(log, 2)
    log.flush_soon(lambda error: None)
    node.settle()
    logs.flush_soon()
    node.settle()
    assert node.storage.read(f"{ROOT}/{RECOVERY_POINTS}") == b"0\n1\nt 0 2\n"
    changes = node.storage.changes
    logs.flush_soon()
    node.settle()
    assert node.storage.changes == changes, "an unchanged checkpoint is not written again"


def test_partition_created_after_a_clean_stop_is_durable_after_its_first_flush() -> None:
    """This includes its directory and its topic id, which did not exist at the clean stop."""
    for seed in range(60):
        node = Node()
        node.start().close(clean=True)
        logs = node.start()
        assert logs.clean
        append(create(logs), 4)
        logs.flush_soon()
        node.settle()
        node.crash(seed)
        assert len(records(create(node.start()))) == 4, f"seed {seed}"


def test_a_log_that_was_empty_at_a_clean_stop_is_durable_with_its_first_records() -> None:
    """The clean stop did not fsync the empty log or its topic id."""
    for seed in range(60):
        node = Node()
        logs = node.start()
        create(logs)
        logs.close(clean=True)
        logs = node.start()
        append(create(logs), 4)
        logs.flush_soon()
        node.settle()
        node.crash(seed)
        assert len(records(create(node.start()))) == 4, f"seed {seed}"


def test_flushed_records_survive_a_power_cut() -> None:
    """For a partition's first records, its directory, topic id and file names must become durable too."""
    for seed in range(60):
        node = Node()
        logs = node.start()
        log = create(logs)
        append(log, 4, epoch=3)
        done: list[OSError | None] = []
        log.flush_soon(done.append)
        node.settle()
        assert done == [None]
        append(log, 4, epoch=5)
        create(logs, "u", topic_id=TWO)
        node.crash(seed)
        again = create(node.start())
        assert len(records(again)) >= 4, f"seed {seed}"
        assert again.epochs.epoch_at(0) == 3


def tear_topic_id(node: Node, content: bytes | None) -> None:
    """Replace the file with the topic id of `t-0` by damaged content, or remove it for None."""
    path = f"{ROOT}/t-0/partition.metadata"
    if content is None:
        node.storage.remove(path)
    else:
        node.storage.write_atomically(path, content)


TORN_IDS = pytest.mark.parametrize("content", [b"", b"version: 0\ntopic_id: AAAA", b"\xff\0", None])


@TORN_IDS
def test_records_whose_first_fsync_was_interrupted_are_deleted(content: bytes | None) -> None:
    """They may belong to a deleted topic of the same name. They were never fsynced, so nothing durable is lost."""
    node = Node()
    logs = node.start()
    append(create(logs), 3)
    logs.close(clean=False)
    tear_topic_id(node, content)
    assert records(create(node.start(), topic_id=TWO)) == []
    assert node.partitions() == ["t-0"]


@TORN_IDS
@pytest.mark.parametrize("evidence", ["a clean stop", "a recovery point", "a high watermark"])
def test_durable_records_with_a_damaged_topic_id_are_set_aside(content: bytes | None, evidence: str) -> None:
    node = Node()
    logs = node.start()
    append(create(logs), 3)
    if evidence == "a recovery point":
        logs.flush_soon()
    elif evidence == "a high watermark":
        logs.write_high_watermarks({("t", 0): 3})
    node.settle()
    logs.close(clean=evidence == "a clean stop")
    tear_topic_id(node, content)
    assert records(create(node.start(), topic_id=TWO)) == []
    assert node.partitions() == ["t-0", f"t-0.{0:032x}-stray"]  # An unknown topic id is written as zeros.


@TORN_IDS
def test_an_empty_log_with_a_torn_topic_id_is_made_again(content: bytes | None) -> None:
    node = Node()
    logs = node.start()
    create(logs)
    logs.close(clean=False)
    tear_topic_id(node, content)
    assert records(create(node.start())) == []
    assert node.partitions() == ["t-0"]
    assert node.storage.read(f"{ROOT}/t-0/partition.metadata").endswith(b"topic_id: AAAAAAAAAAAAAAAAAAAAAQ")


def test_metadata_log_is_kept_despite_a_torn_topic_id() -> None:
    node = Node()
    logs = node.start()
    append(create(logs, METADATA_TOPIC), 3)
    logs.close(clean=False)
    node.storage.write_atomically(f"{ROOT}/{METADATA_TOPIC}-0/partition.metadata", b"")
    assert len(records(create(node.start(), METADATA_TOPIC))) == 3
    assert node.partitions() == [f"{METADATA_TOPIC}-0"]


def test_a_partition_that_is_unknown_and_has_a_torn_id_is_set_aside() -> None:
    node = Node()
    logs = node.start()
    append(create(logs), 3)
    logs.close(clean=False)
    tear_topic_id(node, b"")
    node.start().set_strays_aside()
    assert node.partitions() == [f"t-0.{0:032x}-stray"]


def test_deleting_renames_at_once_and_removes_later() -> None:
    node = Node()
    logs = node.start()
    append(create(logs))
    logs.delete("t", 0, 60_000)  # Topic, partition, and the delay in ms before the files are removed.
    assert node.partitions() == [f"t-0.{ONE.hex}-delete"]
    node.settle(59_000)
    assert node.partitions() != []
    node.settle(2000)
    assert node.partitions() == []


def test_topic_with_the_longest_name_can_be_deleted() -> None:
    node = Node()
    logs = node.start()
    create(logs, "x" * 249)
    logs.delete("x" * 249, 0, 0)
    assert all(len(name) <= 255 for name in node.names())
    assert not node.storage.exists(f"{ROOT}/{'x' * 249}-0")


def test_pending_deletion_is_completed_by_the_next_start() -> None:
    node = Node()
    logs = node.start()
    create(logs)
    logs.delete("t", 0, 60_000)
    node.crash()
    node.start()
    assert node.partitions() == []
    node.settle(100_000)  # The old process's delayed removal must not raise.


def test_recreated_topic_is_empty() -> None:
    node = Node()
    logs = node.start()
    append(create(logs), 5)
    logs.delete("t", 0, 60_000)
    again = create(logs, topic_id=TWO)
    assert (again.log_end_offset, records(again)) == (0, [])
    append(again, 2)
    node.crash()
    assert len(records(create(node.start(), topic_id=TWO))) == 2


def test_recreated_topic_does_not_inherit_checkpoints() -> None:
    """Old offsets under the same name would hide its records, or keep its segments from being checked."""
    node = Node()
    logs = node.start()
    append(create(logs), 5)
    logs.flush_soon()
    logs.write_high_watermarks({("t", 0): 5})
    node.settle()
    logs.delete("t", 0, 60_000)
    append(create(logs, topic_id=TWO), 3)
    node.settle(0)
    assert node.storage.read(f"{ROOT}/{RECOVERY_POINTS}") == b"0\n1\nt 0 0\n"
    node.crash()
    assert node.start().high_watermarks == {}, "the new topic must not inherit the old high watermark"


def test_checkpoints_of_a_directory_that_is_not_there_are_forgotten() -> None:
    node = Node()
    logs = node.start()
    logs.close(clean=False)
    for name in (LOG_STARTS, RECOVERY_POINTS, HIGH_WATERMARKS):
        node.storage.write_atomically(f"{ROOT}/{name}", encode_offsets({("t", 0): 4}))
    logs = node.start()
    log = create(logs)
    append(log, 6)
    assert (log.log_start_offset, log.recovery_point, logs.high_watermarks) == (0, 0, {})
    node.settle(0)
    node.crash()
    assert node.start().high_watermarks == {}


def test_checkpoints_keep_entries_of_partitions_that_are_not_open() -> None:
    """A node that waits for its quorum has opened only the metadata log."""
    node = Node()
    logs = node.start()
    for topic in ("t", METADATA_TOPIC):
        append(create(logs, topic), 2)
        append(create(logs, topic), 2)
    logs.close(clean=True)
    node.storage.write_atomically(f"{ROOT}/{LOG_STARTS}", encode_offsets({("t", 0): 2}))
    logs = node.start()
    create(logs, METADATA_TOPIC).truncate_to(2)
    append(create(logs, METADATA_TOPIC))
    node.crash()
    assert node.storage.read(f"{ROOT}/{RECOVERY_POINTS}") == encode_offsets({("t", 0): 4, (METADATA_TOPIC, 0): 2})
    assert create(node.start()).log_start_offset == 2


def test_checkpoints_forget_partitions_that_the_cluster_does_not_know() -> None:
    node = Node()
    logs = node.start()
    for topic in ("known", "unknown"):
        append(create(logs, topic))
    logs.close(clean=True)
    logs = node.start()
    logs.set_strays_aside({("known", 0)})
    logs.close(clean=True)
    assert node.storage.read(f"{ROOT}/{RECOVERY_POINTS}") == encode_offsets({("known", 0): 1})


def test_log_start_offset_comes_from_the_checkpoint() -> None:
    """DeleteRecords stores the new start offset in this checkpoint."""
    node = Node()
    logs = node.start()
    append(create(logs), 2)
    append(create(logs), 2)
    logs.close(clean=True)
    node.storage.open(f"{ROOT}/{LOG_STARTS}").truncate(0)
    node.storage.open(f"{ROOT}/{LOG_STARTS}").append([encode_offsets({("t", 0): 2})])
    again = node.start()
    assert create(again).log_start_offset == 2
    again.close(clean=True)
    assert node.storage.read(f"{ROOT}/{LOG_STARTS}") == b"0\n1\nt 0 2\n"


def test_a_directory_of_another_topic_id_is_set_aside(caplog: pytest.LogCaptureFixture) -> None:
    """As in Kafka, the records are kept under another directory name."""
    node = Node()
    logs = node.start()
    append(create(logs), 5)
    node.crash()
    assert records(create(node.start(), topic_id=TWO)) == []
    assert node.partitions() == ["t-0", f"t-0.{ONE.hex}-stray"]
    assert "stray replica t-0" in caplog.text


def test_partitions_that_the_cluster_does_not_know_are_set_aside() -> None:
    node = Node()
    logs = node.start()
    for topic in ("known", "unknown", "un-known"):
        append(create(logs, topic))
    node.crash()
    for name in ("notes-1", "lost+found"):
        node.storage.make_directory(f"{ROOT}/{name}")
    logs = node.start()
    create(logs, "known")
    logs.set_strays_aside()
    logs.set_strays_aside()
    assert node.partitions() == ["known-0", "notes-1", f"un-known-0.{ONE.hex}-stray", f"unknown-0.{ONE.hex}-stray"]


def test_partitions_that_are_known_and_not_open_are_left_alone() -> None:
    """The disk was too full to open them: their records are needed again when there is room."""
    node = Node()
    logs = node.start()
    for topic in ("full", "unknown"):
        append(create(logs, topic))
    node.crash()
    node.start().set_strays_aside({("full", 0)})
    assert node.partitions() == ["full-0", f"unknown-0.{ONE.hex}-stray"]


def test_two_strays_of_the_same_partition_get_different_names() -> None:
    node = Node()
    for _ in range(2):
        logs = node.start()
        create(logs)
        node.crash()
        node.start().set_strays_aside()
        node.crash()
    assert node.partitions() == [f"t-0.{ONE.hex}-stray", f"t-0.{TWO.hex}-stray"]


def test_only_the_first_directory_failure_is_reported() -> None:
    node = Node()
    logs = node.start()
    first, second = create(logs, "a"), create(logs, "b")
    append(first)
    append(second)
    node.storage.fail_fsync = True
    logs.flush_soon()
    node.settle()
    assert [failure.errno for failure in node.failures] == [errno.EIO]


def test_retention_leaves_the_metadata_log_alone() -> None:
    node = Node()
    logs = node.start()
    made = [create(logs, topic) for topic in ("t", "__cluster_metadata")]
    for log in made:
        log.configure(Config(retention_ms=1))
        append(log, timestamp=5)
    logs.apply_retention(lambda key: 1)  # The function returns each partition's high watermark.
    assert [log.log_start_offset for log in made] == [1, 0]


def test_idle_producers_are_forgotten() -> None:
    node = Node()
    logs = node.start()
    log = create(logs)
    append(log, producer_id=1, producer_epoch=0, base_sequence=0)
    logs.expire_producers(10**15)
    assert len(log.producers) == 1
    node.settle(5000)
    logs.expire_producers(4000)
    assert len(log.producers) == 0


def test_high_watermarks_survive_a_restart() -> None:
    node = Node()
    logs = node.start()
    create(logs)
    logs.write_high_watermarks({("t", 0): 17})
    node.settle()
    node.crash()
    assert node.start().high_watermarks == {("t", 0): 17}


@pytest.mark.full
def test_a_thousand_partitions_need_few_files() -> None:
    node = Node()
    logs = node.start()
    made = [create(logs, "many", number) for number in range(1000)]
    for log in made:
        append(log)
    logs.flush_soon()
    node.settle(10_000)
    assert len(logs.files) <= 512
    assert all(log.recovery_point == 1 for log in made)
    logs.close(clean=True)
    again = node.start()
    assert sum(len(records(create(again, "many", number))) for number in range(1000)) == 1000


def test_full_disk_does_not_fail_the_directory() -> None:
    node = Node()
    logs = node.start()
    log = create(logs)
    append(log)
    node.storage.capacity_bytes = node.storage.used_bytes
    actions: list[Callable[[], None]] = [
        logs.flush_soon,
        lambda: logs.write_high_watermarks({("t", 0): 1}),
        lambda: logs.apply_retention(lambda key: 1),
        lambda: logs.delete("t", 0, 0),
    ]
    for action in actions:
        action()
        node.settle()
    assert node.failures == []


def test_full_disk_warning_is_rate_limited(caplog: pytest.LogCaptureFixture) -> None:
    node = Node()
    partition = create(node.start())
    append(partition)
    node.storage.capacity_bytes = node.storage.used_bytes

    def refused() -> int:
        """Attempt ten more writes, and return how often the warning has been logged so far."""
        for _ in range(10):
            with pytest.raises(KafkaError):
                append(partition)
        return caplog.text.count("no space left")

    assert refused() == 1
    assert "/node/data: " in caplog.text
    assert refused() == 1
    node.settle(10_000)
    assert refused() == 2
    assert node.failures == []


def test_topics_may_differ_only_in_case() -> None:
    node = Node()
    logs = node.start()
    create(logs, "t")
    create(logs, "T", topic_id=TWO)
    assert node.partitions() == ["T-0", "t-0"]


def test_on_a_case_insensitive_disk_a_colliding_topic_does_not_touch_the_other() -> None:
    node = Node()
    node.storage.ignores_case = True
    logs = node.start()
    append(create(logs, "orders"), 3)
    with pytest.raises(NameCollision, match="differs only in case") as refusal:
        create(logs, "Orders", topic_id=TWO)
    assert not is_of_directory(refusal.value)
    logs.delete("Orders", 0, 0)
    node.settle()
    assert (node.partitions(), node.failures) == (["orders-0"], [])
    node.crash()
    assert create(node.start(), "orders").log_end_offset == 3
