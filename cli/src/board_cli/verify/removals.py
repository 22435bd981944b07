"""Reads the moderation logs, so that `board verify` does not report a write as lost when staff have removed it."""

from dataclasses import dataclass

from board_cli.running.clients.api import Board
from board_cli.sample.ledger import Entry

# Maps an operation in the ledger (the load generator's record of its writes) to the staff action that undoes it in bulk.
EVERYTHING = {"create": "remove_articles", "update": "remove_articles", "comment": "remove_comments", "like": "remove_likes"}


@dataclass(frozen=True)
class Removals:
    """The action, kind and subject id of each moderation decision."""

    decisions: frozenset[tuple[str, str, str]] = frozenset()

    @classmethod
    def read(cls, board: Board) -> "Removals":
        found = (decision for service in ("article", "comment") for decision in board.pages(service, "decisions"))
        return cls(frozenset((decision["action"], decision["kind"], decision["subject_id"]) for decision in found))

    def cover(self, entry: Entry) -> bool:
        """Return whether staff have removed what this ledger entry wrote."""
        subject = ("comment", entry.comment_id) if entry.comment_id else ("article", entry.article_id)
        everything = (EVERYTHING.get(entry.operation, ""), "user", entry.user_id or entry.writer_id)  # A bulk removal by user.
        return ("delete", *subject) in self.decisions or everything in self.decisions
