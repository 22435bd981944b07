"""What staff have removed, by the public logs of decisions: the ledger's promises about it have ended."""

from dataclasses import dataclass

from board_cli.clients.api import Board
from board_cli.sample.ledger import Entry

# Operation of the ledger -> the decision that removes all of that of one person.
EVERYTHING = {"create": "remove_articles", "update": "remove_articles", "comment": "remove_comments", "like": "remove_likes"}


@dataclass(frozen=True)
class Removals:
    """Action, kind and subject id of each decision."""

    decisions: frozenset[tuple[str, str, str]] = frozenset()

    @classmethod
    def read(cls, board: Board) -> "Removals":
        found = (one for service in ("article", "comment") for one in board.pages(service, "decisions"))
        return cls(frozenset((one["action"], one["kind"], one["subject_id"]) for one in found))

    def cover(self, entry: Entry) -> bool:
        """Whether staff have removed what this entry made."""
        subject = ("comment", entry.comment_id) if entry.comment_id else ("article", entry.article_id)
        everything = (EVERYTHING.get(entry.operation, ""), "user", entry.user_id or entry.writer_id)
        return ("delete", *subject) in self.decisions or everything in self.decisions
