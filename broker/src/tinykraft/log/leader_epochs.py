"""Caches the first offset of each leader epoch of a log, and encodes that as the file `leader-epoch-checkpoint`.

Followers use it to find where their log diverges (KIP-101), and clients to detect a truncation (KIP-320). After a crash, only the
batches past the recovery point (the offset below which all is fsynced) are read again, and their headers give their epochs. So
the file is made durable before the recovery point passes an epoch's start (see `durability`). This corresponds to Kafka's
``LeaderEpochFileCache``.
"""

from itertools import pairwise

from tinykraft.log.checkpoints import encode_lines

UNDEFINED_EPOCH = -1
UNDEFINED_OFFSET = -1


class LeaderEpochs:
    """A list of (epoch, start offset). `dirty` means that the list has changed and the file must be written again.

    The epochs strictly increase, and the start offsets never decrease. Two equal ones can only come from a parsed file, because
    `assign` drops an epoch that has no records.
    """

    __slots__ = ("dirty", "entries")

    def __init__(self, entries: list[tuple[int, int]] | None = None) -> None:
        self.entries: list[tuple[int, int]] = entries or []
        self.dirty = False

    @classmethod
    def parse(cls, lines: list[str]) -> "LeaderEpochs | None":
        """Build the cache from the lines of the checkpoint. Return None if they are malformed or out of order."""
        try:
            entries = [(int(epoch), int(start)) for epoch, start in (line.split() for line in lines)]
        except ValueError:
            return None
        grows = all(earlier[0] < later[0] and earlier[1] <= later[1] for earlier, later in pairwise(entries))
        return cls(entries) if grows else None

    def render(self) -> bytes:
        return encode_lines([f"{epoch} {start}" for epoch, start in self.entries])

    @property
    def latest(self) -> int:
        return self.entries[-1][0] if self.entries else UNDEFINED_EPOCH

    def assign(self, epoch: int, start_offset: int) -> bool:
        """Note that `epoch` begins at `start_offset`, dropping entries that contradict this. Return whether it was new."""
        # The usual case is one more batch of the latest epoch, which changes nothing. A negative epoch means that there is none.
        if epoch < 0 or (self.entries and self.entries[-1][0] == epoch and self.entries[-1][1] <= start_offset):
            return False
        kept = [entry for entry in self.entries if entry[0] < epoch and entry[1] < start_offset]
        self._replace([*kept, (epoch, start_offset)])
        return True

    def epoch_at(self, offset: int) -> int:
        """Return the epoch of the record at `offset`, or -1 if it is not known."""
        found = UNDEFINED_EPOCH
        for epoch, start in self.entries:
            if start > offset:
                break
            found = epoch
        return found

    def end_offset(self, epoch: int, log_end_offset: int) -> tuple[int, int]:
        """Return the largest known epoch not above `epoch`, and its end offset.

        An epoch ends where the next one begins, and the latest one ends at `log_end_offset`. If `epoch` is older than all known
        ones, it is returned itself. The result is (-1, -1) if `epoch` is -1 or newer than all known ones, or if none is known.
        """
        latest = self.latest
        if epoch == UNDEFINED_EPOCH or epoch > latest or not self.entries:
            return UNDEFINED_EPOCH, UNDEFINED_OFFSET
        if epoch == latest:
            return epoch, log_end_offset
        below = [number for number, (known, _) in enumerate(self.entries) if known <= epoch]
        if not below:
            # All known epochs are newer, so the requested one ended where the first of them begins.
            return epoch, self.entries[0][1]
        return self.entries[below[-1]][0], self.entries[below[-1] + 1][1]

    def truncate_from_end(self, end_offset: int) -> None:
        """Remove the epochs that begin at or after `end_offset`, the log's new end."""
        self._replace([entry for entry in self.entries if entry[1] < end_offset])

    def truncate_from_start(self, start_offset: int) -> None:
        """Remove the epochs that end before `start_offset`, the log's new start. The epoch that covers it now begins there."""
        covering = [entry for entry in self.entries if entry[1] <= start_offset]
        later = [entry for entry in self.entries if entry[1] > start_offset]
        self._replace(([(covering[-1][0], start_offset)] if covering else []) + later)

    def clear(self) -> None:
        self._replace([])

    def _replace(self, entries: list[tuple[int, int]]) -> None:
        if entries != self.entries:
            self.entries = entries
            self.dirty = True
