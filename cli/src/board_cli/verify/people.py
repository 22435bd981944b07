"""Who likes an article and who has commented on it, according to the log. The ranking counts these people."""

from dataclasses import dataclass, field
from typing import Any, NamedTuple


class _Contribution(NamedTuple):
    version: int
    user_id: str | None  # None once the like is taken back, or the comment is deleted or hidden.


@dataclass
class People:
    _likes: dict[str, _Contribution] = field(default_factory=dict)  # By the user's id.
    _comments: dict[str, _Contribution] = field(default_factory=dict)  # By the comment's id.

    def take(self, kind: str, version: int, data: dict[str, Any]) -> None:
        match kind, data:
            case "article.liked", {"user_id": user_id}:
                _keep_newer(self._likes, user_id, _Contribution(version, user_id))
            case "article.unliked", {"user_id": user_id}:
                _keep_newer(self._likes, user_id, _Contribution(version, None))
            case "article.likes-counted", {"writer_id": user_id, "liked_by_writer": liked}:
                _keep_newer(self._likes, user_id, _Contribution(version, user_id if liked else None))
            case "comment.created", {"comment_id": comment_id, "writer_id": user_id}:
                _keep_newer(self._comments, comment_id, _Contribution(version, user_id))
            case "comment.deleted", {"comment_id": comment_id}:
                _keep_newer(self._comments, comment_id, _Contribution(version, None))

    def likers(self) -> set[str]:
        """Return those whose like is in the log. A republish restates only the total and the author's own like."""
        return {like.user_id for like in self._likes.values() if like.user_id is not None}

    def commenters(self) -> set[str]:
        return {comment.user_id for comment in self._comments.values() if comment.user_id is not None}


def _keep_newer(known: dict[str, _Contribution], key: str, contribution: _Contribution) -> None:
    # The later event wins a tie, because a republish can correct the state without raising its version.
    if key not in known or contribution.version >= known[key].version:
        known[key] = contribution
