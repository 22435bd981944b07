"""The rules of polls (ADR 0141). A function that writes is a step of a transaction that holds the article's row lock."""

import uuid
from typing import Any

from board_events.fields import Poll
from servicekit.correlation import correlated
from servicekit.envelope import format_time
from servicekit.outbox.publishing import now, publish
from servicekit.rest.problems import FieldConflict

from article import events
from article.models import Article

VOTERS_MAX = 5000  # Each reading of a poll loads all of its votes.


def poll_of(article: Article) -> Poll:
    if article.poll is None:
        raise FieldConflict("article_id", f"article {article.id} has no poll", "no_poll")
    return dict(article.poll)


def is_over(poll: Poll) -> bool:
    return poll["closes_at"] is not None and poll["closes_at"] <= format_time(now())  # This format sorts by time.


def require_allowed(old: Poll | None, new: Poll | None, *, has_votes: bool = False) -> None:
    """Raise FieldConflict unless `new` may replace `old`. None stands for no poll."""
    if new and len(set(new["options"])) < len(new["options"]):
        raise FieldConflict("poll.options", "the options must differ", "duplicate")
    if new and new["closes_at"] and not new["closes_at"].startswith("2"):  # Near its limits, a time overflows in another zone.
        raise FieldConflict("poll.closes_at", "the year must be from 2000 to 2999", "poll_year")
    if new and not old and is_over(new):
        raise FieldConflict("poll.closes_at", "a new poll must close in the future", "poll_over")
    if new and old and new["names_shown"] and not old["names_shown"]:
        raise FieldConflict("poll.names_shown", "hidden names cannot be shown", "names_hidden")
    is_same = old and new and all(new[name] == old[name] for name in ("question", "multiple", "names_shown"))
    if has_votes and not (old and new and is_same and set(old["options"]) <= set(new["options"])):
        raise FieldConflict("poll", "a poll with votes can only get further options and another closing time", "poll_has_votes")


def vote_store(article: Article, user_id: int, options: list[str]) -> bool:
    """Replace the user's vote, or without `options` withdraw it. Returns False if there was nothing to change."""
    own_vote = article.votes.filter(user_id=user_id)
    if options == (own_vote.values_list("options", flat=True).first() or []):
        return False
    own_vote.delete()
    if options:
        if article.votes.count() >= VOTERS_MAX:
            raise FieldConflict("choices", f"a poll may have {VOTERS_MAX} voters", "poll_full")
        article.votes.create(user_id=user_id, options=options)
    votes_publish(article)
    return True


def votes_publish(article: Article) -> None:
    article.vote_version += 1
    article.save(update_fields=["vote_version"])
    with correlated(str(uuid.uuid4())):  # The request's own correlation id may lead to the voter.
        publish(events.voted(article), time=now())


def results(article: Article, reader_id: int | None) -> dict[str, Any]:
    """Return the poll with its votes, as `polls_api.PollOutput` describes it. Raises FieldConflict if there is none."""
    poll, votes = poll_of(article), dict(article.votes.order_by("id").values_list("user_id", "options"))
    voters = {text: [user_id for user_id, options in votes.items() if text in options] for text in poll["options"]}
    rows = [
        {"text": text, "count": len(ids), "voter_ids": ids if poll["names_shown"] else [], "is_chosen": reader_id in ids}
        for text, ids in voters.items()
    ]
    is_open = not (is_over(poll) or article.locked or article.hidden_reason)
    return {**poll, "version": article.version, "is_open": is_open, "voter_count": len(votes), "results": rows}
