"""Manages a node's log directory: its identity and lock, its partitions' logs, its checkpoints and its clean-shutdown marker.

A log's recovery point, below which nothing is checked after a crash, is written only after everything below it was fsynced. If an
fsync fails, the whole directory has failed, and the node is told (`on_failure`). A file that cannot be read concerns only its
partition (`on_unreadable`, `on_torn`). The metadata log has its own open files and fsync queue, so that the quorum never waits
for partitions.

This corresponds to Kafka's ``LogManager``, but supports only one directory. Compaction is in `cleaner`; only its checkpoint is
written here. A torn log is one whose truncation or segment swap failed halfway. A stray is a directory that belongs to no
partition of this node. The reserve is a ballast file that lends its space when the disk is full. Generators yield after each
short step, and `Slices` runs them in the background on the event loop.
"""

import contextlib
import errno
import json
import logging
import os.path
import posixpath
import uuid
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping

from tinykraft_wire.protocol.types import uuid_from_base64, uuid_to_base64
from tinykraft_wire.record.batch import BatchHeader

from tinykraft.clock.port import Clock, Timer
from tinykraft.clock.slices import DiskSteps, Slices, Wait
from tinykraft.log.cached_reads import CachedReads
from tinykraft.log.checkpoints import CheckpointWriter, Offsets, encode_offsets, read_offsets
from tinykraft.log.disk_reserve import MAX_BYTES, DiskReserve
from tinykraft.log.failure import LogDirFailure, NameCollision, is_of_directory
from tinykraft.log.file_names import (
    DELETE_DIRECTORY,
    LOG,
    PARTITION_METADATA,
    STRAY_DIRECTORY,
    partition_in_name,
    set_aside_name,
)
from tinykraft.log.local_log import SEGMENTS_PER_STEP
from tinykraft.log.log_config import LogConfig, compacts
from tinykraft.log.open_files import OpenFiles
from tinykraft.log.partition_log import PartitionLog
from tinykraft.log.producer_state import ProducerState
from tinykraft.log.properties import DirectoryError, MetaProperties
from tinykraft.log.recovery import Loaded, LogLoader
from tinykraft.storage.port import InUseError, Lane, Lock, ReadError, Storage

CLEAN_SHUTDOWN = ".kafka_cleanshutdown"
RECOVERY_POINTS = "recovery-point-offset-checkpoint"
LOG_STARTS = "log-start-offset-checkpoint"
HIGH_WATERMARKS = "replication-offset-checkpoint"
FIRST_DIRTY = "cleaner-offset-checkpoint"  # For each log, the first offset that has not been compacted.
# A marker file: all logs here have transaction indexes. An older release replicated aborts without indexing them.
TRANSACTIONS_INDEXED = ".transactions_indexed"
METADATA_TOPIC = "__cluster_metadata"
INTERNAL_PREFIX = "__"  # The names of the coordinators' topics and of the metadata log begin with this.
NO_BROKER_EPOCH = -1
Key = tuple[str, int]  # A topic and a partition index.
REFUSAL_SAID_EVERY_MS = 10_000  # The same non-fatal disk error is logged at most this often.
DELETE_AGAIN_MS = 5000  # How soon a deletion is retried that was refused because a file is held.
# The limit on open files of the metadata log: enough for its newest segment, and for what a lagging follower reads.
METADATA_FILES_MAX = 12
# How many logs one step of background work visits, and how many one step loads at startup.
LOGS_PER_STEP, PRELOADED_PER_STEP = 100, 5

log = logging.getLogger("tinykraft.log")


class LogManager:
    """All logs in one directory. `on_failure` is called for the first failure only. `slices` is the node's scheduler of steps."""

    def __init__(
        self,
        storage: Storage,
        clock: Clock,
        directory: str,
        on_failure: Callable[[LogDirFailure], None],
        *,
        slices: Slices | None = None,
    ) -> None:
        self._slices = slices or Slices(clock)
        self._running: set[str] = set()  # The periodic tasks that have not finished their last run.
        self._storage = storage
        self._clock = clock
        self.directory = directory
        self._on_failure: Callable[[LogDirFailure], None] | None = on_failure
        self.files = OpenFiles(storage)
        self._metadata_files = OpenFiles(storage, METADATA_FILES_MAX, Lane.QUORUM)
        storage.on_exhausted = self.files.close_one
        self._checkpoints = CheckpointWriter(storage, lambda path, error: self.fail(LogDirFailure(path, error)))
        self.logs: dict[Key, PartitionLog] = {}
        self.topic_ids: dict[Key, uuid.UUID] = {}
        self.high_watermarks: Offsets = {}
        self._recovery_points: Offsets = {}
        self._log_starts: Offsets = {}
        self._first_dirty: Offsets = {}
        self._has_compacted = False
        # The content of the checkpoints of recovery points and log start offsets, by file name, as written or being written.
        self._noted: dict[str, Offsets] = {}
        self._checkpoints_are_old = False  # Whether the checkpoints on disk still have a partition that was deleted.
        # By errno, the time after which an error of one operation is logged again.
        self._log_refusal_again_ms: dict[int | None, int] = {}
        # Callbacks for a partition that the disk fails to read, one that was opened, and one that must be closed and reopened.
        self.on_unreadable: Callable[[Key], None] = lambda key: None
        self.on_opened: Callable[[Key, PartitionLog], None] = lambda key, opened: None
        self.on_torn: Callable[[Key], None] = lambda key: None
        # `PartitionLog.on_unknown_producer` of all logs. It also gets the topic's name and id, and the partition.
        self.on_unknown_producer: Callable[[str, uuid.UUID, int, BatchHeader], None] = lambda topic, topic_id, index, header: None
        # The node starts the reserve. `on_full` is called repeatedly while the disk is full.
        self.reserve = DiskReserve(storage, clock, directory, stored_bytes=self._stored_bytes, on_full=self._free_space)
        self.on_full: Callable[[], None] = lambda: None
        # The deletions that wait for file.delete.delay.ms.
        self._delayed_deletions: dict[Callable[[], None], Timer] = {}
        self._undeleted: set[Key] = set()  # Deleted partitions whose directories could not be renamed yet.
        # Partitions that were reopened since the start. The previous clean shutdown no longer vouches for them.
        self._reopened: set[Key] = set()
        # Partitions that failed to open or are not fully open yet. While there are any, no shutdown counts as clean.
        self._unopened: set[Key] = set()
        self._may_be_unindexed = False
        # The topic id and the result or error of `preload` for each partition, until it is opened.
        self._preloaded: dict[Key, tuple[uuid.UUID, Loaded | OSError]] = {}
        self._lock: Lock | None = None
        self.clean = False  # Whether the previous shutdown was clean, so that recovery can be skipped.
        # The broker epoch at the last clean shutdown. With it, the controller knows that this broker lost no records (KIP-966).
        self.previous_broker_epoch = NO_BROKER_EPOCH
        self.meta: MetaProperties | None = None

    # The directory.

    def claim(self) -> None:
        """Create the directory if needed, lock it, and read meta.properties. Raises DirectoryError if another process has it."""
        if not self._storage.exists(self.directory):
            self._storage.make_directory(self.directory, private=True)
            self._storage.fsync_directory(os.path.dirname(os.path.normpath(self.directory)) or ".")
        try:
            self._lock = self._storage.lock(self._path(".lock"))
        except BlockingIOError as error:
            raise DirectoryError(
                f"log.dirs={self.directory} is used by another process; stop it, or choose another directory"
            ) from error
        if self._storage.exists(self._path(MetaProperties.FILE)):
            self.meta = MetaProperties.parse(self._storage.read(self._path(MetaProperties.FILE)), self.directory)

    def release(self) -> None:
        self.reserve.stop()
        if self._lock is not None:
            self._lock.release()
            self._lock = None

    def open(self) -> None:
        """Read the claimed directory's checkpoints, consume its clean-shutdown marker, and finish interrupted deletions."""
        self.clean = self._storage.exists(self._path(CLEAN_SHUTDOWN))
        if self.clean:
            self.previous_broker_epoch = self._epoch_in_marker()
            self._storage.remove(self._path(CLEAN_SHUTDOWN))
            # Do this before any write: if a power cut brought the marker back, the next start would skip recovery.
            self._storage.fsync_directory(self.directory)
        self._recovery_points = read_offsets(self._storage, self._path(RECOVERY_POINTS))
        self._log_starts = read_offsets(self._storage, self._path(LOG_STARTS))
        self._noted = {RECOVERY_POINTS: dict(self._recovery_points), LOG_STARTS: dict(self._log_starts)}
        self._first_dirty = read_offsets(self._storage, self._path(FIRST_DIRTY))
        self._has_compacted = bool(self._first_dirty)
        self.high_watermarks = read_offsets(self._storage, self._path(HIGH_WATERMARKS))
        for name in self._storage.list_directory(self.directory):
            if name.endswith(DELETE_DIRECTORY):
                with contextlib.suppress(InUseError):  # The next start tries again.
                    self._storage.remove_tree(self._path(name))

    def _epoch_in_marker(self) -> int:
        try:
            return int(json.loads(self._storage.read(self._path(CLEAN_SHUTDOWN)))["brokerEpoch"])
        except (ValueError, KeyError, TypeError):
            return NO_BROKER_EPOCH

    def format(self, meta: MetaProperties) -> None:
        self._storage.write_atomically(self._path(MetaProperties.FILE), meta.render())
        self.meta = meta

    def fail(self, failure: LogDirFailure) -> None:
        """Report that the directory has failed. Only the first failure is passed on."""
        if self._on_failure is not None:
            notify, self._on_failure = self._on_failure, None
            notify(failure)

    def _refused(self, key: Key, error: OSError) -> None:
        """Log an error of one operation, at a limited rate, and report the partition if it could not be read."""
        self.reserve.refused(error)
        now = self._clock.monotonic_ms()
        if now >= self._log_refusal_again_ms.get(error.errno, 0):
            self._log_refusal_again_ms[error.errno] = now + REFUSAL_SAID_EVERY_MS
            if isinstance(error, ReadError):
                log.error("failed to read %s: %s; other partitions are not affected", error.filename, error.strerror)
            else:
                text = "%s: %s; writes are rejected until this is resolved, reads continue"
                log.error(text, self.directory, error.strerror or error)
        if isinstance(error, ReadError):
            self.on_unreadable(key)

    def _torn(self, key: Key, error: OSError) -> None:
        """Have a log reopened whose state no longer matches its files. For the metadata log, fail the directory instead."""
        if is_of_directory(error) or key[0] == METADATA_TOPIC:
            self.fail(LogDirFailure("-".join(map(str, key)), error))
        else:
            self.on_torn(key)

    def _path(self, name: str) -> str:
        return posixpath.join(self.directory, name)

    # Partitions.

    def get_or_create(self, topic: str, partition: int, topic_id: uuid.UUID, config: LogConfig) -> PartitionLog:
        """Return a partition's log, opening or creating it if needed. Raises OSError if the disk refuses.

        An existing directory with another topic id is first set aside as a stray.
        """
        key = (topic, partition)
        if key in self.logs:
            return self.logs[key]
        try:
            with self.reserve.lend(is_essential=topic == METADATA_TOPIC):
                return self._open_log(key, topic_id, config)
        except OSError as error:
            self.files.close_below(self._path(f"{topic}-{partition}"))
            self.reserve.refused(error)
            raise

    def _open_log(self, key: Key, topic_id: uuid.UUID, config: LogConfig) -> PartitionLog:
        topic, partition = key
        directory = self._path(f"{topic}-{partition}")
        self.topic_ids[key] = topic_id
        if key in self._undeleted:
            raise InUseError(errno.EACCES, "another program holds a file of the deleted partition with this name", directory)
        if self._storage.exists(directory):
            self._unopened.add(key)
        loaded = self._take_preloaded(key, topic_id)
        was_there = self._claim(directory, key, topic_id)
        opened = self.logs[key] = PartitionLog(
            self._metadata_files if topic == METADATA_TOPIC else self.files,
            directory,
            config,
            recovery_point=self._recovery_points.get(key, 0),
            start_offset=self._log_starts.get(key, 0),
            # A log that is created now is not durable, however the node was stopped before.
            clean=self.clean and was_there and key not in self._reopened,
            now_ms=self._clock.wall_ms(),
            call_later=self._delete_later,
            on_failure=self.fail,
            on_refusal=lambda error: self._refused(key, error),
            on_cut=lambda: self._distrust_checkpoints(opened),
            on_torn=lambda error: self._torn(key, error),
            high_watermark=self.high_watermarks.get(key, 0),
            may_be_unindexed=self._may_be_unindexed,
            in_slices=self._slices.add,
            loaded=loaded,
        )
        opened.reserve = self.reserve
        opened.on_unknown_producer = lambda header: self.on_unknown_producer(topic, topic_id, partition, header)
        opened.is_internal, opened.is_essential = topic.startswith(INTERNAL_PREFIX), topic == METADATA_TOPIC
        opened.first_dirty_offset = min(max(self._first_dirty.get(key, 0), opened.log_start_offset), opened.log_end_offset)
        self._unopened.discard(key)
        self.on_opened(key, opened)
        noted = max(offsets.get(key, 0) for offsets in (self._recovery_points, self._log_starts, self.high_watermarks))
        # The checkpoints on disk may describe a deleted partition of this name, or this log before it was reopened.
        checkpoints_are_foreign = (self._checkpoints_are_old and not was_there) or key in self._reopened
        if noted > opened.log_end_offset or checkpoints_are_foreign:
            self._distrust_checkpoints(opened)
        if opened.cut_bytes:
            log.warning(
                "%s-%d: truncated %d bytes after offset %d that are not valid batches",
                *key,
                opened.cut_bytes,
                opened.log_end_offset,
            )
        return opened

    def preload(self, wanted: Iterable[tuple[Key, uuid.UUID, LogConfig]], *, cluster_has_transactions: bool) -> Iterator[None]:
        """Load and recover these partitions' logs in steps, so that opening them is quick. `get_or_create` raises any error."""
        may_be_unindexed = cluster_has_transactions and not self._storage.exists(self._path(TRANSACTIONS_INDEXED))
        for number, (key, topic_id, config) in enumerate(wanted, start=1):
            directory = self._path(f"{key[0]}-{key[1]}")
            loader = LogLoader(
                self.files,
                directory,
                index_interval_bytes=config.index_interval_bytes,
                recovery_point=self._recovery_points.get(key, 0),
                clean=self.clean,
                compacted=compacts(config),
                now_ms=self._clock.wall_ms(),
                high_watermark=self.high_watermarks.get(key, 0),
                may_be_unindexed=may_be_unindexed,
            )
            try:
                if self._topic_id(directory) == topic_id:
                    # From now on a shutdown may interrupt its recovery, and must not count as clean.
                    self._unopened.add(key)
                    self._preloaded[key] = topic_id, (yield from loader.load_in_steps())
            except OSError as error:
                self.files.close_below(directory)
                self._preloaded[key] = topic_id, error
                if is_of_directory(error):
                    return
            if number % PRELOADED_PER_STEP == 0:
                yield

    def _take_preloaded(self, key: Key, topic_id: uuid.UUID | None) -> Loaded | None:
        """Return the preloaded log, or None if there is none for this topic id. Raises the OSError that `preload` met."""
        found_id, found = self._preloaded.pop(key, (None, None))
        if isinstance(found, OSError):
            if found_id == topic_id:
                raise found
        elif found_id == topic_id:
            return found
        elif found is not None:
            for segment in found.segments:
                segment.close()
        return None

    @contextlib.contextmanager
    def first_opening(self, *, cluster_has_transactions: bool) -> Iterator[None]:
        """Wrap the opening of all partitions at startup. The first time for a directory, this builds transaction indexes."""
        path = self._path(TRANSACTIONS_INDEXED)
        is_indexed = self._storage.exists(path)
        self._may_be_unindexed = cluster_has_transactions and not is_indexed
        yield
        for key in list(self._preloaded):
            self._take_preloaded(key, None)
            self._unopened.discard(key)
        if not is_indexed and not self._unopened:
            self._may_be_unindexed = False
            with contextlib.suppress(OSError):  # Without the file, the next start builds the indexes again.
                self._storage.write_atomically(path, b"", durable=False)

    def _claim(self, directory: str, key: Key, topic_id: uuid.UUID) -> bool:
        """Make sure that a partition's directory exists and belongs to `topic_id`. Return True if it already did.

        A topic that is created again under its old name must not see the old records, so they are set aside. Records without a
        topic id may be a deleted topic's too. The metadata log stays in that case: there is only one, and the voter's election
        state is in its directory.
        """
        path = posixpath.join(directory, PARTITION_METADATA)
        found = self._topic_id(directory)
        if found == topic_id:
            return True
        if self._collides_by_case(key):
            raise NameCollision(
                f"{directory} belongs to a topic whose name differs only in case, which this file system ignores; "
                "delete one of the two topics, or move log.dirs to a case-sensitive volume"
            )
        if found is not None:
            self._set_aside(key)
        elif key[0] != METADATA_TOPIC and self._has_records(directory):
            self._remove_records_without_id(key, directory)
        if not self._storage.exists(directory):
            if any(key in offsets for offsets in (self._recovery_points, self._log_starts, self.high_watermarks)):
                self._forget_offsets(key)
            self._storage.make_directory(directory)
        content = f"version: 0\ntopic_id: {uuid_to_base64(topic_id)}".encode()
        self._storage.write_atomically(path, content, durable=False)
        return False

    def _remove_records_without_id(self, key: Key, directory: str) -> None:
        """Delete a log whose first fsync a power cut has interrupted, or set it aside if it had been durable.

        That fsync makes the topic id durable (`log.durability`), so by default none of these records was acknowledged. They are
        the log's torn tail. As a stray, their texts would stay on the disk after their topic has deleted everything.
        """
        was_durable = self.clean or any(offsets.get(key) for offsets in (self._recovery_points, self.high_watermarks))
        if was_durable:
            self._set_aside(key)
        else:
            log.warning("%s-%d: deleting the records that a power cut has caught before their first fsync", *key)
            self._storage.remove_tree(directory)

    def _collides_by_case(self, key: Key) -> bool:
        """Return whether a partition's path leads to another's directory, as `Orders-0` leads to `orders-0` on macOS."""
        name = f"{key[0]}-{key[1]}"
        may_collide = self._storage.exists(self._path(name)) and self._storage.exists(self._path(name.swapcase()))
        return may_collide and name not in self._storage.list_directory(self.directory)

    def _has_records(self, directory: str) -> bool:
        if not self._storage.exists(directory):
            return False
        names = [name for name in self._storage.list_directory(directory) if name.endswith(LOG)]
        return any(self._storage.size(posixpath.join(directory, name)) for name in names)

    def _topic_id(self, directory: str) -> uuid.UUID | None:
        """Return the topic id in a directory's partition.metadata, or None if that is missing or damaged."""
        path = posixpath.join(directory, PARTITION_METADATA)
        if not self._storage.exists(path):
            return None
        try:
            lines = dict(line.split(": ", 1) for line in self._storage.read(path).decode().splitlines())
            return uuid_from_base64(lines["topic_id"].strip())
        except (ValueError, KeyError):
            return None

    def delete_reassigned(self, elsewhere: Mapping[Key, uuid.UUID], delay_ms: int) -> None:
        """At startup, delete the logs of these partitions, which exist with these topic ids but have no replica here any more."""
        for name in self._storage.list_directory(self.directory):
            key = partition_in_name(name)
            # A directory whose topic id cannot be read is left to `set_strays_aside`.
            with contextlib.suppress(ReadError):
                if key is not None and key in elsewhere and self._topic_id(self._path(name)) == elsewhere[key]:
                    log.info("%s was reassigned to other brokers; deleting its log", name)
                    self.topic_ids[key] = elsewhere[key]
                    self.delete(*key, delay_ms)

    def set_strays_aside(self, known: Collection[Key] = ()) -> None:
        """Rename the directories of partitions that the cluster does not assign to this node. Call this after opening the rest.

        `known` lists the assigned partitions, some of which may not be open because the disk is full.
        """
        for name in self._storage.list_directory(self.directory):
            key = partition_in_name(name)
            if key is None or key in self.logs or key in known or key in self._undeleted:
                continue
            if self._storage.exists(posixpath.join(self._path(name), PARTITION_METADATA)):
                with contextlib.suppress(InUseError):  # The next start tries again, or `_claim` if the name is needed.
                    self._set_aside(key)
        for key in [*self._recovery_points, *self._log_starts]:
            if key not in self.logs and key not in known:
                self._forget_offsets(key)

    def _set_aside(self, key: Key) -> None:
        """Rename a partition's directory to `…-stray`. As in Kafka, records that belong to no topic are kept."""
        topic, partition = key
        found = None
        with contextlib.suppress(ReadError):
            found = self._topic_id(self._path(f"{topic}-{partition}"))
        target = self._unused_path(key, found, STRAY_DIRECTORY)
        log.warning(
            "stray replica %s-%d: the cluster has no topic with its id on this node; renamed its directory to %s", *key, target
        )
        self._storage.rename(self._path(f"{topic}-{partition}"), target)

    def _unused_path(self, key: Key, topic_id: uuid.UUID | None, suffix: str) -> str:
        """Return a new name for a partition's directory. A replica can be removed again before its previous log is gone."""
        number = topic_id.int if topic_id is not None else 0
        while self._storage.exists(path := self._path(set_aside_name(*key, f"{number:032x}", suffix))):
            number += 1
        return path

    def close_torn(self, key: Key, high_watermark: int) -> None:
        """Close a log whose truncation or segment swap was left half done. When it is reopened, all of it is checked."""
        closed = self.logs.pop(key)
        closed.close(clean=False)
        self._reopened.add(key)
        self._unopened.add(key)
        self._recovery_points.pop(key, None)
        self._log_starts[key] = closed.log_start_offset
        self._first_dirty.pop(key, None)
        self.high_watermarks[key] = high_watermark

    def delete(self, topic: str, partition: int, delay_ms: int) -> None:
        """Rename a partition's directory to `…-delete` now, so that a restart sees it as deleted, and remove it after `delay_ms`.

        This also works for a partition that failed to open. While another program holds one of its files, it is retried.
        """
        key = (topic, partition)
        directory = self._path(f"{topic}-{partition}")
        topic_id = self.topic_ids.pop(key)
        self._unopened.discard(key)
        closed = self.logs.pop(key, None)
        if closed is not None:
            closed.close(clean=False)
            # The setter frees the old state in time slices.
            closed.producers = ProducerState()
        elif key in self._undeleted or not self._storage.exists(directory) or self._collides_by_case(key):
            return
        self._forget_offsets(key)
        self._delete_directory(key, topic_id, delay_ms)

    def _delete_directory(self, key: Key, topic_id: uuid.UUID, delay_ms: int) -> None:
        directory = self._path(f"{key[0]}-{key[1]}")
        self._undeleted.discard(key)
        target = self._unused_path(key, topic_id, DELETE_DIRECTORY)

        def removed(error: OSError | None) -> None:
            if error is not None:
                log.warning("failed to delete %s, will retry at the next start: %s", target, error)

        try:
            # The longer name may need another block of the directory.
            with self.reserve.lend():
                self._storage.rename(directory, target)
        except InUseError as error:
            log.warning("failed to delete %s, will retry: %s", directory, error)
            self._undeleted.add(key)
            self._delete_later(DELETE_AGAIN_MS, lambda: self._delete_directory(key, topic_id, delay_ms))
        except OSError as error:
            self.fail(LogDirFailure(directory, error))
        else:
            self._delete_later(delay_ms, lambda: self._storage.remove_soon([target], removed))

    def _forget_offsets(self, key: Key) -> None:
        """Drop a partition's checkpoint entries, so that a new topic with the same name cannot inherit them."""
        for offsets in (self._recovery_points, self._log_starts, self._first_dirty, self.high_watermarks):
            offsets.pop(key, None)
        self._checkpoints_are_old = True

    def cached_reads(self) -> CachedReads:
        return CachedReads(self.files)

    def space(self) -> tuple[int, int]:
        """Return the total and the usable bytes of the volume."""
        return self._storage.space(self.directory)

    # Periodic maintenance.

    def apply_retention(
        self, high_watermark_of: Callable[[Key], int], on_dropped: Callable[[Key], None] = lambda key: None
    ) -> None:
        """Delete expired segments, in time slices. `on_dropped` is called with each partition whose log start has moved."""

        def is_retained(key: Key, partition_log: PartitionLog) -> bool:
            return key[0] != METADATA_TOPIC and self.logs.get(key) is partition_log

        def drop_unread(key: Key, partition_log: PartitionLog) -> Iterator[None]:
            while is_retained(key, partition_log):
                if not partition_log.apply_retention(self._clock.wall_ms(), high_watermark_of(key), most=SEGMENTS_PER_STEP):
                    return
                on_dropped(key)
                yield

        def scan_and_drop(key: Key, partition_log: PartitionLog) -> DiskSteps:
            # The first segment changes when this deletes it, but also when the other task or a follower's leader does.
            scanned = None
            while is_retained(key, partition_log) and partition_log.segments[0] is not scanned:
                scanned = partition_log.segments[0]
                yield from partition_log.scan_expired(self._clock.wall_ms(), most=1, may_wait=True)
                yield from drop_unread(key, partition_log)

        # These are two tasks, so that a long scan never delays what needs no reading. A full disk may be waiting for that.
        self._in_each_log("retention", drop_unread, then=lambda: self._in_each_log("retention scan", scan_and_drop))

    def expire_producers(self, expiration_ms: int) -> None:
        """Forget the producers that have not written for `expiration_ms`, in time slices."""

        def expire(key: Key, partition_log: PartitionLog) -> Iterator[None]:
            if not partition_log.is_rebuilding_producers:
                has_producers = len(partition_log.producers) > 0
                yield from partition_log.producers.expire_in_steps(self._clock.wall_ms(), expiration_ms)
                if has_producers:
                    yield

        self._in_each_log("producer expiry", expire)

    def _in_each_log(
        self, task: str, work: Callable[[Key, PartitionLog], Iterator[Wait | None]], then: Callable[[], None] = lambda: None
    ) -> None:
        """Run a periodic task on each open log, in time slices, and call `then`. Do nothing if its previous run has not ended."""

        def run() -> DiskSteps:
            for number, (key, partition_log) in enumerate(list(self.logs.items()), start=1):
                if self.logs.get(key) is partition_log:
                    yield from work(key, partition_log)
                if number % LOGS_PER_STEP == 0:
                    yield None
            self._running.remove(task)
            then()

        if task not in self._running:
            self._running.add(task)
            self._slices.add_disk_steps(run())

    def _delete_later(self, delay_ms: int, delete: Callable[[], None]) -> None:
        def run() -> None:
            del self._delayed_deletions[delete]
            delete()

        self._delayed_deletions[delete] = self._clock.call_at(self._clock.monotonic_ms() + delay_ms, run)

    def _free_space(self) -> None:
        """Run all delayed deletions now, as the disk is full. A response that still reads such a file fails, and is retried."""
        self.on_full()
        delayed, self._delayed_deletions = self._delayed_deletions, {}
        for delete, timer in delayed.items():
            timer.cancel()
            delete()

    def _stored_bytes(self) -> int:
        return sum(partition.size_bytes for partition in self.logs.values())

    def flush_soon(self) -> None:
        """Fsync every log that has changed, then write the recovery points. This is called every flush interval."""
        waiting = [partition for partition in self.logs.values() if partition.needs_flush]
        if not waiting and (self._checkpoints.in_use or self._have_offsets_moved()):
            self.write_recovery_points()
        left = len(waiting)

        def finished(error: OSError | None) -> None:
            nonlocal left
            left -= 1
            if left == 0 and error is None and self._lock is not None:
                self.write_recovery_points()

        for partition in waiting:
            partition.flush_soon(finished)

    def _have_offsets_moved(self) -> bool:
        """Return whether a checkpoint is outdated. The fsyncs of flush.messages move recovery points, and write no checkpoint."""
        checkpointed = self._checkpointed()
        return any(checkpointed[name] != offsets for name, offsets in self._noted.items())

    def write_recovery_points(self, on_starts_written: Callable[[bool], None] | None = None) -> None:
        """Write the checkpoints of recovery points, log start offsets and compaction progress, in the background.

        `on_starts_written` is told whether the checkpoint of the log start offsets has become durable.
        """
        checkpointed = self._checkpointed()
        self._noted = {name: checkpointed[name] for name in (RECOVERY_POINTS, LOG_STARTS)}
        for name, offsets in checkpointed.items():
            content = encode_offsets(offsets)
            with self.reserve.lend(len(content), is_essential=False):
                self._checkpoints.write_soon(self._path(name), content, on_starts_written if name == LOG_STARTS else None)

    def _checkpointed(self) -> dict[str, Offsets]:
        """Return what `write_recovery_points` writes, by file name. A partition that is not open keeps its previous entries."""
        points = {key: offset for key, offset in self._recovery_points.items() if key not in self.logs}
        starts = {key: offset for key, offset in self._log_starts.items() if key not in self.logs}
        dirty = {key: offset for key, offset in self._first_dirty.items() if key not in self.logs}
        for key, partition_log in self.logs.items():
            points[key] = partition_log.recovery_point
            if partition_log.log_start_offset > partition_log.segments[0].base_offset:
                starts[key] = partition_log.log_start_offset
            if partition_log.first_dirty_offset > partition_log.log_start_offset:
                dirty[key] = partition_log.first_dirty_offset
        found = {RECOVERY_POINTS: points, LOG_STARTS: starts}
        # A node that has never compacted anything has no such file.
        self._has_compacted |= bool(dirty)
        return found | {FIRST_DIRTY: dirty} if self._has_compacted else found

    def _distrust_checkpoints(self, partition: PartitionLog) -> None:
        """Have the checkpoints corrected before the partition's next append, because their offsets may be too high.

        The log was truncated, or reuses a deleted partition's name. After a power cut, recovery would skip its new records.
        """
        partition.before_append = self._correct_checkpoints

    def _correct_checkpoints(self) -> None:
        """Rewrite the checkpoints durably, once for all partitions that need it. Raises OSError if that fails."""
        # A power cut may restore a truncated tail, so a high watermark must not exceed what is durable.
        durable = {key: partition_log.durability.persisted_end_offset for key, partition_log in self.logs.items()}
        self._write_checkpoints({key: min(offset, durable.get(key, offset)) for key, offset in self.high_watermarks.items()})
        self._checkpoints_are_old = False
        for partition in self.logs.values():
            partition.before_append = None

    def _write_checkpoints(self, high_watermarks: Offsets) -> None:
        for name, offsets in (self._checkpointed() | {HIGH_WATERMARKS: high_watermarks}).items():
            self._checkpoints.write_now(self._path(name), encode_offsets(offsets))

    def write_high_watermarks(self, offsets: Offsets, *, only_if_changed: bool = False) -> None:
        self.high_watermarks, path, data = offsets, self._path(HIGH_WATERMARKS), encode_offsets(offsets)
        if not (only_if_changed and self._checkpoints.has_stored(path, data)):
            self._checkpoints.write_soon(path, data)

    def close(self, *, clean: bool, broker_epoch: int = -1) -> None:
        """Close all logs. With `clean`, fsync them, then write the checkpoints and the clean-shutdown marker.

        The marker lets the next start skip recovery. It is left out if a write fails, which is logged, or a log failed to open.
        """
        with self.reserve.lend(MAX_BYTES, is_essential=False):
            self._close_logs(clean=clean, broker_epoch=broker_epoch)
        self.logs.clear()
        for key in list(self._preloaded):
            self._take_preloaded(key, None)
        self.release()

    def _close_logs(self, *, clean: bool, broker_epoch: int) -> None:
        unsynced: dict[str, None] = {}
        for key, partition_log in self.logs.items():
            try:
                unsynced |= dict.fromkeys(partition_log.write_out() if clean else ())
            except OSError as error:
                log.error("failed to close %s-%d cleanly: %s", *key, error)
                clean = False
            partition_log.close(clean=False)
        if clean:
            try:
                self._storage.fsync_all(list(unsynced))
                self._write_marker(broker_epoch)
            except OSError as error:
                log.error("failed to close %s cleanly: %s", self.directory, error)

    def _write_marker(self, broker_epoch: int) -> None:
        self._write_checkpoints(self.high_watermarks)
        if unsound := self._unopened | self._undeleted:
            log.error("%s gets no clean shutdown file: %d partitions failed to open or be deleted", self.directory, len(unsound))
            return
        marker = json.dumps({"version": 0, "brokerEpoch": broker_epoch}, separators=(",", ":"))
        self._storage.write_atomically(self._path(CLEAN_SHUTDOWN), marker.encode())
