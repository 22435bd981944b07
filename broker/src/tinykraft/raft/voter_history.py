"""Knows the voters at each offset of the metadata log (Kafka's ``KRaftControlRecordStateMachine`` and ``VoterSetHistory``).

A set of voters counts from its append, not from its commit (Ongaro's dissertation, section 4.1). So truncating the log can bring
back an earlier set, and a snapshot, which holds only committed records, may need an earlier set than the latest.
"""

from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import iter_batches

from tinykraft.log.properties import DirectoryError
from tinykraft.raft.kraft_version import check_batches, voter_sets
from tinykraft.raft.quorum_log import QuorumLog
from tinykraft.raft.snapshots import READ_BYTES
from tinykraft.raft.voter_set import VoterSet
from tinykraft.storage.port import Buffer


class VoterHistory:
    """The voter sets since the newest snapshot, or else `static`, the configured voters. Raises DirectoryError if unreadable."""

    def __init__(self, quorum_log: QuorumLog, static: VoterSet) -> None:
        self._log = quorum_log
        self._static = static
        # The voters of an empty log. The `format` command writes them into a snapshot at offset 0, which is not replicated, so
        # the first leader copies them into its first batch. A log that begins without them uses the configured voters.
        self._initial = static
        # Each recorded set with its offset, oldest first.
        self._sets: list[tuple[int, VoterSet]] = []
        self.load()

    def load(self) -> None:
        """Read the newest snapshot and the log that follows it."""
        snapshot, log = self._log.snapshots.latest, self._log.log
        offset = self._log.newest.end_offset
        self._sets = []
        try:
            for _, voters in voter_sets(self._log.snapshots.header(snapshot)) if snapshot is not None else ():
                if offset:
                    self._sets = [(offset - 1, voters)]  # They count from the snapshot's last offset.
                else:
                    self._initial = voters
            while offset < log.log_end_offset:
                batches = b"".join(log.read(offset, READ_BYTES, log.log_end_offset))
                following = max((header.next_offset for header, _ in iter_batches(batches)), default=offset)
                if following <= offset:
                    raise KafkaError(ErrorCode.CORRUPT_MESSAGE, "there is no batch")
                check_batches(batches, log.directory)
                self._sets += voter_sets(batches)
                offset = following
        except (KafkaError, MalformedMessage) as error:
            raise DirectoryError(f"failed to read the metadata log in {log.directory} from offset {offset} ({error})") from error

    def at(self, end_offset: int) -> VoterSet:
        """Return the voters of the log up to `end_offset`, which is exclusive."""
        otherwise = self._static if end_offset else self._initial
        return next((voters for offset, voters in reversed(self._sets) if offset < end_offset), otherwise)

    @property
    def latest(self) -> VoterSet:
        return self.at(self._log.end_offset)

    @property
    def latest_offset(self) -> int:
        """The offset of the last VotersRecord, or -1."""
        return self._sets[-1][0] if self._sets else -1

    @property
    def previous(self) -> VoterSet:
        """The set before the latest; the latest itself if no earlier one is recorded."""
        return self._sets[-2][1] if len(self._sets) > 1 else self.latest

    def follow_log(self, appended: Buffer = b"") -> None:
        """Add the sets in the `appended` batches, and drop sets beyond the log end: after a truncation or a failed append."""
        known = self.latest_offset
        found = [entry for entry in voter_sets(appended) if entry[0] > known]
        self._sets = [entry for entry in (*self._sets, *found) if entry[0] < self._log.end_offset]

    def forget_before(self, committed_offset: int) -> None:
        """Drop the sets that were replaced below this offset."""
        while len(self._sets) > 1 and self._sets[1][0] < committed_offset:
            del self._sets[0]
