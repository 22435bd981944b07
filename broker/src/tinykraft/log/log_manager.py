"""The log directory of a node: its identity, its partitions, its checkpoints, its clean-shutdown marker.

Invariant: a recovery point is written only after what lies below it was fsynced. A failed fsync is never retried: the
directory has failed and the node is told (`on_failure`). A file that cannot be read concerns its partition alone
(`on_unreadable`, `on_torn`). The metadata log has files and fsyncs of its own, so that the quorum never waits for partitions.
Source: ``LogManager``.
Leaves out: compaction (`cleaner`), but for its checkpoint. Not done: more than one directory.
"""

import contextlib
import json
import logging
import posixpath
import uuid
from collections.abc import Callable, Collection, Iterable, Iterator

from tinykraft_wire.protocol.types import uuid_from_base64, uuid_to_base64

from tinykraft.clock.port import Clock
from tinykraft.clock.slices import Slices
from tinykraft.log.cached_reads import CachedReads
from tinykraft.log.checkpoints import CheckpointWriter, Offsets, encode_offsets, read_offsets
from tinykraft.log.failure import LogDirFailure, is_of_directory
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
from tinykraft.storage.port import Lane, Lock, ReadError, Storage

CLEAN_SHUTDOWN = ".kafka_cleanshutdown"
RECOVERY_POINTS = "recovery-point-offset-checkpoint"
LOG_STARTS = "log-start-offset-checkpoint"
HIGH_WATERMARKS = "replication-offset-checkpoint"
FIRST_DIRTY = "cleaner-offset-checkpoint"
# Says that no log here has aborted transactions which a release without their index has replicated.
TRANSACTIONS_INDEXED = ".transactions_indexed"
METADATA_TOPIC = "__cluster_metadata"
NO_BROKER_EPOCH = -1
Key = tuple[str, int]
REFUSAL_SAID_EVERY_MS = 10_000
# The files of the metadata log that are open at a time: its newest segment, and what a lagging follower reads.
METADATA_FILES_MAX = 12
# How many logs one step of background work looks at, and how many it reads at the start.
LOGS_PER_STEP, PRELOADED_PER_STEP = 100, 5

log = logging.getLogger("tinykraft.log")


class LogManager:
    """All partitions on one directory. `on_failure` hears of the first failure only. `slices` are those of the node."""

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
        # The names of the periodic tasks that have not finished their last run.
        self._running: set[str] = set()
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
        # What the checkpoint of the starts says, or will say.
        self._noted_starts: Offsets = {}
        # Whether the checkpoints on disk still have a partition that was deleted.
        self._checkpoints_are_old = False
        # When an error of one operation is logged again, by its number.
        self._refusals_said_again_ms: dict[int | None, int] = {}
        # Hear of a partition that the disk fails to read, and of one whose log must be closed and opened again.
        self.on_unreadable: Callable[[Key], None] = lambda key: None
        self.on_opened: Callable[[Key, PartitionLog], None] = lambda key, opened: None
        self.on_torn: Callable[[Key], None] = lambda key: None
        # Partitions that were opened again in this life: a clean stop before it says nothing about them.
        self._reopened: set[Key] = set()
        # Those that could not be opened: there is no clean stop without them.
        self._unopened: set[Key] = set()
        self._may_be_unindexed = False
        # What `preload` has found, or the error that it has met, until the partition is opened; and the id of its topic.
        self._preloaded: dict[Key, tuple[uuid.UUID, Loaded | OSError]] = {}
        self._lock: Lock | None = None
        self.clean = False
        # The epoch of the life that ended with a clean stop; the controller lets such a broker stay in its ISRs (KIP-966).
        self.previous_broker_epoch = NO_BROKER_EPOCH
        self.meta: MetaProperties | None = None

    # The directory.

    def claim(self) -> None:
        """Take the directory, making it when it is absent, and read whose it is. DirectoryError when another node has it."""
        if not self._storage.exists(self.directory):
            self._storage.make_directory(self.directory)
            self._storage.fsync_directory(posixpath.dirname(self.directory.rstrip("/")) or ".")
        try:
            self._lock = self._storage.lock(self._path(".lock"))
        except BlockingIOError as error:
            raise DirectoryError(
                f"log.dirs={self.directory} is used by another process; stop it, or choose another directory"
            ) from error
        if self._storage.exists(self._path(MetaProperties.FILE)):
            self.meta = MetaProperties.parse(self._storage.read(self._path(MetaProperties.FILE)), self.directory)

    def release(self) -> None:
        """Give the directory back."""
        if self._lock is not None:
            self._lock.release()
            self._lock = None

    def open(self) -> None:
        """Take over the claimed directory: its checkpoints, and whether it was closed cleanly."""
        self.clean = self._storage.exists(self._path(CLEAN_SHUTDOWN))
        if self.clean:
            self.previous_broker_epoch = self._epoch_in_marker()
            self._storage.remove(self._path(CLEAN_SHUTDOWN))
            # Before anything is written: a power cut that brought the marker back would make the next start trust it.
            self._storage.fsync_directory(self.directory)
        self._recovery_points = read_offsets(self._storage, self._path(RECOVERY_POINTS))
        self._log_starts = read_offsets(self._storage, self._path(LOG_STARTS))
        self._noted_starts = dict(self._log_starts)
        self._first_dirty = read_offsets(self._storage, self._path(FIRST_DIRTY))
        self._has_compacted = bool(self._first_dirty)
        self.high_watermarks = read_offsets(self._storage, self._path(HIGH_WATERMARKS))
        for name in self._storage.list_directory(self.directory):
            if name.endswith(DELETE_DIRECTORY):
                self._storage.remove_tree(self._path(name))

    def _epoch_in_marker(self) -> int:
        try:
            return int(json.loads(self._storage.read(self._path(CLEAN_SHUTDOWN)))["brokerEpoch"])
        except (ValueError, KeyError, TypeError):
            return NO_BROKER_EPOCH

    def format(self, meta: MetaProperties) -> None:
        """Write the directory's identity."""
        self._storage.write_atomically(self._path(MetaProperties.FILE), meta.render())
        self.meta = meta

    def fail(self, failure: LogDirFailure) -> None:
        """The directory can no longer be trusted."""
        if self._on_failure is not None:
            tell, self._on_failure = self._on_failure, None
            tell(failure)

    def _refused(self, key: Key, error: OSError) -> None:
        """Log an error that concerns one operation; not for each write of each partition."""
        now = self._clock.monotonic_ms()
        if now >= self._refusals_said_again_ms.get(error.errno, 0):
            self._refusals_said_again_ms[error.errno] = now + REFUSAL_SAID_EVERY_MS
            if isinstance(error, ReadError):
                log.error("failed to read %s: %s; other partitions are not affected", error.filename, error.strerror)
            else:
                text = "%s: %s; writes are rejected until this is resolved, reads continue"
                log.error(text, self.directory, error.strerror or error)
        if isinstance(error, ReadError):
            self.on_unreadable(key)

    def _torn(self, key: Key, error: OSError) -> None:
        """What is known of a log does not fit with its files. Without the metadata this node can do nothing."""
        if is_of_directory(error) or key[0] == METADATA_TOPIC:
            self.fail(LogDirFailure("-".join(map(str, key)), error))
        else:
            self.on_torn(key)

    def _path(self, name: str) -> str:
        return posixpath.join(self.directory, name)

    # Partitions.

    def get_or_create(self, topic: str, partition: int, topic_id: uuid.UUID, config: LogConfig) -> PartitionLog:
        """Open the partition, making its directory when it is new. A directory of another topic id is set aside first."""
        key = (topic, partition)
        if key in self.logs:
            return self.logs[key]
        directory = self._path(f"{topic}-{partition}")
        self.topic_ids[key] = topic_id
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
            # Nothing of what is made now is durable, however this node was stopped before.
            clean=self.clean and was_there and key not in self._reopened,
            now_ms=self._clock.wall_ms(),
            call_later=self._call_later,
            on_failure=self.fail,
            on_refusal=lambda error: self._refused(key, error),
            on_cut=lambda: self._distrust_checkpoints(opened),
            on_torn=lambda error: self._torn(key, error),
            high_watermark=self.high_watermarks.get(key, 0),
            may_be_unindexed=self._may_be_unindexed,
            in_slices=self._slices.add,
            loaded=loaded,
        )
        opened.first_dirty_offset = min(max(self._first_dirty.get(key, 0), opened.log_start_offset), opened.log_end_offset)
        self._unopened.discard(key)
        self.on_opened(key, opened)
        noted = max(offsets.get(key, 0) for offsets in (self._recovery_points, self._log_starts, self.high_watermarks))
        is_another = (self._checkpoints_are_old and not was_there) or key in self._reopened
        if noted > opened.log_end_offset or is_another:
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
        """Read and recover the logs of these partitions in steps, so that `first_opening` is short. It reports their errors."""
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
                    # A stop from now on may leave its repair half done, so it is no clean one.
                    self._unopened.add(key)
                    self._preloaded[key] = topic_id, (yield from loader.load_in_steps())
            except OSError as error:
                self._preloaded[key] = topic_id, error
                if is_of_directory(error):
                    return
            if number % PRELOADED_PER_STEP == 0:
                yield

    def _take_preloaded(self, key: Key, topic_id: uuid.UUID | None) -> Loaded | None:
        """None when there is nothing, or its topic was deleted since. Raises the OSError that `preload` has met."""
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
        """Around the opening of all partitions at the start. Once in a directory's life, their transactions are indexed."""
        path = self._path(TRANSACTIONS_INDEXED)
        is_indexed = self._storage.exists(path)
        self._may_be_unindexed = cluster_has_transactions and not is_indexed
        yield
        for key in list(self._preloaded):
            self._take_preloaded(key, None)
            self._unopened.discard(key)
        if not is_indexed and not self._unopened:
            self._may_be_unindexed = False
            with contextlib.suppress(OSError):  # without it, the next start does the same
                self._storage.write_atomically(path, b"", durable=False)

    def _claim(self, directory: str, key: Key, topic_id: uuid.UUID) -> bool:
        """Make the directory of a partition, unless it is there: whether it was.

        A topic made again under its old name must not find the old one's records.

        An id that a power cut has torn says nothing, so the records may be those of a topic of this name that is gone. They are
        set aside: the id is made durable by the first fsync of its log, so nothing was promised of them (`log.durability`).
        There is one metadata log, and beside it lie the votes: it stays where it is.
        """
        path = posixpath.join(directory, PARTITION_METADATA)
        found = self._topic_id(directory)
        if found == topic_id:
            return True
        if found is not None or (key[0] != METADATA_TOPIC and self._has_records(directory)):
            self._set_aside(key)
        if not self._storage.exists(directory):
            if any(key in offsets for offsets in (self._recovery_points, self._log_starts, self.high_watermarks)):
                self._forget_offsets(key)
            self._storage.make_directory(directory)
        content = f"version: 0\ntopic_id: {uuid_to_base64(topic_id)}".encode()
        self._storage.write_atomically(path, content, durable=False)
        return False

    def _has_records(self, directory: str) -> bool:
        """Whether a directory is there, with a segment that is not empty."""
        if not self._storage.exists(directory):
            return False
        names = [name for name in self._storage.list_directory(directory) if name.endswith(LOG)]
        return any(self._storage.size(posixpath.join(directory, name)) for name in names)

    def _topic_id(self, directory: str) -> uuid.UUID | None:
        """Whose directory it is; None when it does not say so."""
        path = posixpath.join(directory, PARTITION_METADATA)
        if not self._storage.exists(path):
            return None
        try:
            lines = dict(line.split(": ", 1) for line in self._storage.read(path).decode().splitlines())
            return uuid_from_base64(lines["topic_id"].strip())
        except (ValueError, KeyError):
            return None

    def set_strays_aside(self, known: Collection[Key] = ()) -> None:
        """Rename partitions that the cluster does not know (any more). Called when it was tried to open all that it knows.

        `known`: those that it knows; some of them may not be open, because the disk is full.
        """
        for name in self._storage.list_directory(self.directory):
            key = partition_in_name(name)
            if key is None or key in self.logs or key in known:
                continue
            if self._storage.exists(posixpath.join(self._path(name), PARTITION_METADATA)):
                self._set_aside(key)
        for key in [*self._recovery_points, *self._log_starts]:
            if key not in self.logs and key not in known:
                self._forget_offsets(key)

    def _set_aside(self, key: Key) -> None:
        """Kafka's way with records that belong to nobody: they are kept, under another name."""
        topic, partition = key
        found = None
        with contextlib.suppress(ReadError):
            found = self._topic_id(self._path(f"{topic}-{partition}"))
        number = found.int if found is not None else 0
        while self._storage.exists(target := self._path(set_aside_name(topic, partition, f"{number:032x}", STRAY_DIRECTORY))):
            number += 1
        log.warning(
            "stray replica %s-%d: the cluster has no topic with its id on this node; renamed its directory to %s", *key, target
        )
        self._storage.rename(self._path(f"{topic}-{partition}"), target)

    def close_torn(self, key: Key, high_watermark: int) -> None:
        """Close a log that was left half cut. Opened again, all of it is checked."""
        closed = self.logs.pop(key)
        closed.close(clean=False)
        self._reopened.add(key)
        self._unopened.add(key)
        self._recovery_points.pop(key, None)
        self._log_starts[key] = closed.log_start_offset
        self._first_dirty.pop(key, None)
        self.high_watermarks[key] = high_watermark

    def delete(self, topic: str, partition: int, delay_ms: int) -> None:
        """Rename the directory at once, so that a start finds it deleted; remove it later, off the loop.

        Also that of a partition that could not be opened, as far as there is one.
        """
        key = (topic, partition)
        directory = self._path(f"{topic}-{partition}")
        topic_id = self.topic_ids.pop(key)
        self._unopened.discard(key)
        closed = self.logs.pop(key, None)
        if closed is not None:
            closed.close(clean=False)
            # This frees the old state in slices.
            closed.producers = ProducerState()
        elif not self._storage.exists(directory):
            return
        target = self._path(set_aside_name(topic, partition, topic_id.hex, DELETE_DIRECTORY))

        def removed(error: OSError | None) -> None:
            if error is not None:
                log.warning("failed to delete %s, will retry at the next start: %s", target, error)

        try:
            self._storage.rename(directory, target)
        except OSError as error:
            self.fail(LogDirFailure(directory, error))
            return
        self._forget_offsets(key)
        self._call_later(delay_ms, lambda: self._storage.remove_soon([target], removed))

    def _forget_offsets(self, key: Key) -> None:
        """A topic made again under its old name must not find the old one's checkpoints either, now or after the next start."""
        for offsets in (self._recovery_points, self._log_starts, self._first_dirty, self.high_watermarks):
            offsets.pop(key, None)
        self._checkpoints_are_old = True

    def cached_reads(self) -> CachedReads:
        """For one request that reads partitions."""
        return CachedReads(self.files)

    def space(self) -> tuple[int, int]:
        """Bytes of the volume: all, and those that can still be used."""
        return self._storage.space(self.directory)

    # Upkeep.

    def apply_retention(
        self, high_watermark_of: Callable[[Key], int], on_dropped: Callable[[Key], None] = lambda key: None
    ) -> None:
        """Delete old segments, in slices. Called every log.retention.check.interval.ms. `on_dropped`: a log begins later now."""

        def apply(key: Key, one: PartitionLog) -> Iterator[None]:
            while key[0] != METADATA_TOPIC and self.logs.get(key) is one:
                if not one.apply_retention(self._clock.wall_ms(), high_watermark_of(key), most=SEGMENTS_PER_STEP):
                    return
                on_dropped(key)
                yield

        self._in_each_log("retention", apply)

    def expire_producers(self, expiration_ms: int) -> None:
        """Forget producers that were silent for so long, in slices."""

        def expire(key: Key, one: PartitionLog) -> Iterator[None]:
            if not one.is_rebuilding_producers:
                has_producers = len(one.producers) > 0
                yield from one.producers.expire_in_steps(self._clock.wall_ms(), expiration_ms)
                if has_producers:
                    yield

        self._in_each_log("producer expiry", expire)

    def _in_each_log(self, task: str, work: Callable[[Key, PartitionLog], Iterator[None]]) -> None:
        """Run a periodic task on each log that is still open when its turn comes, unless the last run has not ended."""

        def run() -> Iterator[None]:
            for number, (key, one) in enumerate(list(self.logs.items()), start=1):
                if self.logs.get(key) is one:
                    yield from work(key, one)
                if number % LOGS_PER_STEP == 0:
                    yield
            self._running.remove(task)

        if task not in self._running:
            self._running.add(task)
            self._slices.add(run())

    def _call_later(self, delay_ms: int, callback: Callable[[], None]) -> None:
        self._clock.call_at(self._clock.monotonic_ms() + delay_ms, callback)

    def flush_soon(self) -> None:
        """fsync every log that has grown, then note the recovery points. Called every flush interval."""
        waiting = [partition for partition in self.logs.values() if partition.needs_flush]
        if not waiting and self._checkpointed()[LOG_STARTS] != self._noted_starts:
            self.write_recovery_points()
        left = len(waiting)

        def finished(error: OSError | None) -> None:
            nonlocal left
            left -= 1
            if left == 0 and error is None and self._lock is not None:
                self.write_recovery_points()

        for partition in waiting:
            partition.flush_soon(finished)

    def write_recovery_points(self) -> None:
        """Note how much of each log is durable and compacted, and where the ones that begin inside a segment begin."""
        checkpointed = self._checkpointed()
        self._noted_starts = checkpointed[LOG_STARTS]
        for name, offsets in checkpointed.items():
            self._checkpoints.write_soon(self._path(name), encode_offsets(offsets))

    def _checkpointed(self) -> dict[str, Offsets]:
        """The checkpoints that this class keeps, by file. Of a partition that is not open they say what they said before."""
        points = {key: offset for key, offset in self._recovery_points.items() if key not in self.logs}
        starts = {key: offset for key, offset in self._log_starts.items() if key not in self.logs}
        dirty = {key: offset for key, offset in self._first_dirty.items() if key not in self.logs}
        for key, one in self.logs.items():
            points[key] = one.recovery_point
            if one.log_start_offset > one.segments[0].base_offset:
                starts[key] = one.log_start_offset
            if one.first_dirty_offset > one.log_start_offset:
                dirty[key] = one.first_dirty_offset
        found = {RECOVERY_POINTS: points, LOG_STARTS: starts}
        # A node that has never compacted anything has no such file.
        self._has_compacted |= bool(dirty)
        return found | {FIRST_DIRTY: dirty} if self._has_compacted else found

    def _distrust_checkpoints(self, partition: PartitionLog) -> None:
        """The checkpoints on disk say more of a partition than is true: it was cut, or has the name of one that was deleted.

        They are corrected before anything else is written there, which a start after a power cut would trust unseen.
        """
        partition.before_append = self._correct_checkpoints

    def _correct_checkpoints(self) -> None:
        """Once for all partitions that were cut, deleted or made again meanwhile. OSError."""
        # After a power cut a tail that was cut off may be back: no more is known to be committed than is durable.
        durable = {key: one.durability.persisted_end_offset for key, one in self.logs.items()}
        self._write_checkpoints({key: min(offset, durable.get(key, offset)) for key, offset in self.high_watermarks.items()})
        self._checkpoints_are_old = False
        for partition in self.logs.values():
            partition.before_append = None

    def _write_checkpoints(self, high_watermarks: Offsets) -> None:
        for name, offsets in (self._checkpointed() | {HIGH_WATERMARKS: high_watermarks}).items():
            self._checkpoints.write_now(self._path(name), encode_offsets(offsets))

    def write_high_watermarks(self, offsets: Offsets) -> None:
        """Remember up to where consumers could read."""
        self.high_watermarks = offsets
        self._checkpoints.write_soon(self._path(HIGH_WATERMARKS), encode_offsets(offsets))

    def close(self, *, clean: bool, broker_epoch: int = -1) -> None:
        """Close all logs; on a clean stop write checkpoints and, last, the marker that spares the next start its checks.

        What cannot be written (a full disk) is said, and there is no marker: the next start checks the logs.
        """
        unsynced: dict[str, None] = {}
        for key, one in self.logs.items():
            try:
                unsynced |= dict.fromkeys(one.write_out() if clean else ())
            except OSError as error:
                log.error("failed to close %s-%d cleanly: %s", *key, error)
                clean = False
            one.close(clean=False)
        if clean:
            try:
                self._storage.fsync_all(list(unsynced))
                self._write_marker(broker_epoch)
            except OSError as error:
                log.error("failed to close %s cleanly: %s", self.directory, error)
        self.logs.clear()
        for key in list(self._preloaded):
            self._take_preloaded(key, None)
        self.release()

    def _write_marker(self, broker_epoch: int) -> None:
        self._write_checkpoints(self.high_watermarks)
        if self._unopened:
            log.error("%s gets no clean shutdown file: %d partitions failed to open", self.directory, len(self._unopened))
            return
        marker = json.dumps({"version": 0, "brokerEpoch": broker_epoch}, separators=(",", ":"))
        self._storage.write_atomically(self._path(CLEAN_SHUTDOWN), marker.encode())
