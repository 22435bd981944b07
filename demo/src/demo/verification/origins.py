"""The data of the services that own it: articles, like counts, comment counts, read through REST only."""

from collections.abc import Iterable
from dataclasses import dataclass, field

import requests
from rich.progress import Progress

from demo.api import Board, Json, Refused
from demo.ledger import Entry
from demo.verification.log_view import LogView


@dataclass
class Origins:
    """The state of the article and comment services."""

    articles: dict[str, Json] = field(default_factory=dict)
    like_counts: dict[str, int] = field(default_factory=dict)
    comment_counts: dict[str, int] = field(default_factory=dict)
    # Ids of articles that existed and can no longer be read.
    deleted: set[str] = field(default_factory=set)
    # Those of them that staff has hidden.
    hidden: set[str] = field(default_factory=set)
    # Newest first, as the origin lists them.
    boards: dict[str, list[str]] = field(default_factory=dict)

    @classmethod
    def read(cls, board: Board, log: LogView, ledger: Iterable[Entry], progress: Progress) -> "Origins":
        """Read all articles in the log, the ledger and the lists of the boards."""
        origins = cls()
        known = {article_id: None for article_id, article in log.articles.items() if article.version > 0}
        known |= {entry.article_id: None for entry in ledger}
        for board_id in sorted({article.board_id for article in log.articles.values() if article.board_id}):
            origins.boards[board_id] = [
                item["id"] for item in board.pages("article", "articles", board_id=board_id, view="short")
            ]
            known |= dict.fromkeys(origins.boards[board_id])
        for article_id in progress.track(list(known), description="reading the origins"):
            origins._read_article(board, article_id)
        return origins

    def _read_article(self, board: Board, article_id: str) -> None:
        try:
            answer = board.find("article", f"articles/{article_id}")
        except Refused as refusal:
            if refusal.status != requests.codes.forbidden:
                raise
            self.hidden.add(article_id)
            answer = None
        if answer is None:
            self.deleted.add(article_id)
            return
        self.articles[article_id] = answer.json()
        likes = board.call("article", "GET", f"articles/{article_id}/likes").json()
        self.like_counts[article_id] = int(likes["like_count"])
        comments = board.call("comment", "GET", f"articles/{article_id}/comment-count").json()
        self.comment_counts[article_id] = int(comments["comment_count"])
