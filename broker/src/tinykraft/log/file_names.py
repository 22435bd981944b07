"""Builds and parses the names of a partition's files and directories, as Kafka's ``LogFileUtils`` does."""

LOG = ".log"
OFFSET_INDEX = ".index"
TIME_INDEX = ".timeindex"
TXN_INDEX = ".txnindex"
SNAPSHOT = ".snapshot"
DELETED = ".deleted"
# A segment that compaction is still writing, and a complete one that is replacing the old segments.
CLEANED, SWAP = ".cleaned", ".swap"
INDEX_SUFFIXES = (OFFSET_INDEX, TIME_INDEX, TXN_INDEX)
# Files that a crash has left behind, which recovery deletes.
LEFTOVER_SUFFIXES = (DELETED, ".tmp", CLEANED)
LEADER_EPOCHS = "leader-epoch-checkpoint"
ABORTED_CHECKPOINT = "txnindex-checkpoint"  # The checksums of the segments' transaction indexes.
PARTITION_METADATA = "partition.metadata"  # Holds the topic id.
# The suffixes of partition directories that the cluster has deleted, and of those that it does not know.
DELETE_DIRECTORY, STRAY_DIRECTORY = "-delete", "-stray"
NAME_BYTES_MAX = 255  # The file system's limit. Topic names are ASCII, so characters are bytes.
OFFSET_DIGITS = 20


def segment_path(directory: str, base_offset: int, suffix: str) -> str:
    return f"{directory}/{base_offset:0{OFFSET_DIGITS}d}{suffix}"


def offset_in_name(name: str, suffix: str) -> int | None:
    """Return the offset in a file name with this suffix, or None for any other name."""
    stem = name.removesuffix(suffix)
    return int(stem) if name.endswith(suffix) and len(stem) == OFFSET_DIGITS and stem.isdigit() else None


def offset_of(name: str, suffix: str) -> int:
    """Return the base offset in a name with a second suffix, such as `<offset>.log.swap`, or -1 if it has no offset."""
    stem = name.removesuffix(suffix).partition(".")[0]
    return int(stem) if len(stem) == OFFSET_DIGITS and stem.isdigit() else -1


def partition_in_name(name: str) -> tuple[str, int] | None:
    """Return (topic, partition) from the name of a partition's directory, or None for any other name."""
    topic, separator, number = name.rpartition("-")
    return (topic, int(number)) if separator and topic and number.isdigit() else None


def set_aside_name(topic: str, partition: int, unique: str, suffix: str) -> str:
    """Return the name for a deleted or stray directory, `topic-0.<unique>-delete`, with the topic shortened to fit."""
    rest = f"-{partition}.{unique}{suffix}"
    return topic[: NAME_BYTES_MAX - len(rest)] + rest
