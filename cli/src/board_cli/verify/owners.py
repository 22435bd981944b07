"""Reads articles, like counts and comment counts from the services that own them, as the reference for `board verify`."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from rich.progress import Progress

from board_cli.running.clients.api import Board, Json
from board_cli.sample.ledger import Entry
from board_cli.verify.delays import Delayed
from board_cli.verify.log_view import LogView


@dataclass
class OwnerData:
    """The state of the owning services, article and comment."""

    articles: dict[str, Json] = field(default_factory=dict)
    like_counts: dict[str, int] = field(default_factory=dict)
    comment_counts: dict[str, int] = field(default_factory=dict)
    deleted: set[str] = field(default_factory=set)  # Ids of articles that existed and can no longer be read.
    hidden: set[str] = field(default_factory=set)  # The subset of `deleted` that staff have only hidden.
    boards: dict[str, list[str]] = field(default_factory=dict)  # Maps a board's id to its article ids, newest first.
    comment_ids: list[str] = field(default_factory=list)  # The comments that the log names.

    @classmethod
    def read(cls, board: Board, log: LogView, ledger: Iterable[Entry], progress: Progress) -> "OwnerData":
        """Read all articles, and the fate of missing ones that the event log or the load generator's ledger names.

        Raises Delayed if the comment service does not know yet that an article can be read, or it was deleted just now.
        """
        owners = cls(comment_ids=[text_id for kind, text_id in log.causes.texts if kind == "comment"])
        named = {article_id for article_id, article in log.articles.items() if article.version > 0}
        named |= {entry.article_id for entry in ledger}
        owners.boards = {board_id: [] for board_id in board.boards().values()}
        for article in progress.track(board.pages("article", "articles/states"), len(named), description="reading the articles"):
            owners.articles[article["id"]] = article
            owners.like_counts[article["id"]] = int(article["like_count"])
            owners.boards.setdefault(article["board_id"], []).append(article["id"])
        for thread in board.by_ids("comment", "comment-counts", list(owners.articles)):
            if thread.get("withheld"):
                raise Delayed(f"comment withholds the count of article {thread['article_id']}")
            owners.comment_counts[thread["article_id"]] = int(thread["comment_count"])
        owners.deleted = named - owners.articles.keys()
        access = board.by_ids("article", "articles/access", sorted(owners.deleted))
        owners.hidden = {article["id"] for article in access if article["hidden"]}
        return owners
