"""What `./board import` tells its user: a line for each message that needs attention, and the totals."""

from collections.abc import Callable
from dataclasses import dataclass

from board_web.club.importing.spool import Spooled

SUBJECT_SHOWN = 60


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

    def note(self, spooled: Spooled, remark: str) -> None:
        subject = " ".join(self._hide_addresses(spooled.message.subject).split())
        self._complain(f"{spooled.source} ({subject[:SUBJECT_SHOWN]}): {self._hide_addresses(remark)}")

    def leave_out(self, spooled: Spooled, reason: str) -> None:
        self.totals.left_out += 1
        self.note(spooled, f"not imported: {reason}")
