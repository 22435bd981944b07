"""What `./board import` tells its user: a line for each message that needs attention, the charsets, and the totals."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass

from board_web.club.importing.spool import Spooled

SUBJECT_SHOWN = 60
SAMPLES_MAX = 3  # For each charset.


@dataclass
class Totals:
    """Numbers of messages. Each message that was read is in exactly one of them, apart from the last two."""

    posts: int = 0
    comments: int = 0
    checked: int = 0  # Imported earlier, and converted again so that the services can repair them.
    moved: int = 0  # Imported earlier into a wrong thread.
    skipped: int = 0  # Duplicates, and those that were imported earlier and stay as they are.
    left_out: int = 0
    incomplete: int = 0  # Imported with a note that says what is missing.
    footers: int = 0  # Imported without the list's footer.


class Report:
    def __init__(self, complain: Callable[[str], object], hide_addresses: Callable[[str], str]) -> None:
        self.totals = Totals()
        self._complain = complain
        self._hide_addresses = hide_addresses
        self._charset_counts: Counter[str] = Counter()

    def note(self, spooled: Spooled, remark: str) -> None:
        subject = " ".join(self._hide_addresses(spooled.message.subject).split())
        self._complain(f"{spooled.source} ({subject[:SUBJECT_SHOWN]}): {self._hide_addresses(remark)}")

    def leave_out(self, spooled: Spooled, reason: str) -> None:
        self.totals.left_out += 1
        self.note(spooled, f"not imported: {reason}")

    def note_charsets(self, spooled: Spooled) -> None:
        """Count the message's charsets, and show how the first messages in each are read."""
        for charset, sample in spooled.message.charset_samples.items():
            self._charset_counts[charset] += 1
            if self._charset_counts[charset] <= SAMPLES_MAX:
                self.note(spooled, f"read as {charset}: {sample}")

    def sum_up_charsets(self) -> None:
        if self._charset_counts:
            counts = ", ".join(f"{count} in {charset}" for charset, count in self._charset_counts.most_common())
            self._complain(f"charsets of the messages: {counts}; if a sample is garbled, name the right one with --charset")
