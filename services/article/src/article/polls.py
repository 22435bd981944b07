"""The rules of polls (ADR 0141). A function that writes is a step of a transaction that holds the article's row lock."""

import uuid
from collections import Counter
from functools import partial
from typing import Any

from board_events.fields import Poll
from django.db import transaction
from servicekit.correlation import correlated
from servicekit.envelope import format_time
from servicekit.outbox import now, publish
from servicekit.outbox.changes import changes
from servicekit.rest.problems import FieldConflict

from article import events
from article.models import AnonymizedVotes, Article

VOTERS_MAX = 5000  # Each reading of a poll loads all of its votes.


def poll_of(article: Article) -> Poll:
    if article.poll is None:
        raise FieldConflict("article_id", f"article {article.id} has no poll", "no_poll")
    return dict(article.poll)


def is_over(poll: Poll) -> bool:
    return poll["closes_at"] is not None and poll["closes_at"] <= format_time(now())  # This format sorts by time.


def is_open(article: Article) -> bool:
    """Whether the article has a poll that takes votes."""
    if article.poll is None or is_over(article.poll):
        return False
    return not article.locked and not article.hidden_reason


def require_allowed(old: Poll | None, new: Poll | None, *, has_votes: bool = False) -> None:
    """Raise FieldConflict unless `new` may replace `old`. None stands for no poll."""
    if new:
        _require_valid(new)
        if not old and is_over(new):
            raise FieldConflict("poll.closes_at", "a new poll must close in the future", "poll_over")
        if old and new["names_shown"] and not old["names_shown"]:
            raise FieldConflict("poll.names_shown", "hidden names cannot be shown", "names_hidden")
    if has_votes and not _keeps_meaning_of_votes(old, new):
        raise FieldConflict("poll", "a poll with votes can only get further options and another closing time", "poll_has_votes")


def _require_valid(poll: Poll) -> None:
    if len(set(poll["options"])) < len(poll["options"]):
        raise FieldConflict("poll.options", "the options must differ", "duplicate")
    if poll["closes_at"] and not poll["closes_at"].startswith("2"):  # Near its limits, a time overflows in another zone.
        raise FieldConflict("poll.closes_at", "the year must be from 2000 to 2999", "poll_year")


def _keeps_meaning_of_votes(old: Poll | None, new: Poll | None) -> bool:
    if not old or not new:
        return False
    for name in ("question", "multiple", "names_shown"):
        if new[name] != old[name]:
            return False
    # An option such as "the one above" would change its meaning in another place.
    return [option for option in new["options"] if option in old["options"]] == list(old["options"])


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


def vote_anonymize(article: Article, user_id: int) -> bool:
    """Delete the user's vote, but keep it in the totals. Returns False if there is none. No count changes, so no event is due."""
    vote = article.votes.filter(user_id=user_id).first()
    if vote is None:
        return False
    anonymized = AnonymizedVotes.of(article)
    anonymized.voter_count += 1
    counts = Counter(anonymized.counts) + Counter(vote.options)
    anonymized.counts = dict(sorted(counts.items()))  # The order of the keys must not tell what the first to leave had chosen.
    anonymized.save()
    vote.delete()
    transaction.on_commit(partial(changes.note, str(article.id)))  # A cached thread may name the voter.
    return True


def recount_if_reopened(article: Article) -> None:
    """Drop the anonymized votes of a poll that is open. Nothing could keep their voters from voting a second time."""
    if not is_open(article):
        return
    deleted_count, _ = AnonymizedVotes.objects.filter(article=article).delete()
    if deleted_count:
        votes_publish(article)


def votes_clear(article: Article) -> None:
    if article.count_voters():
        article.votes.all().delete()
        AnonymizedVotes.objects.filter(article=article).delete()
        votes_publish(article)


def votes_publish(article: Article) -> None:
    article.vote_version += 1
    article.save(update_fields=["vote_version"])
    with correlated(str(uuid.uuid4())):  # The request's own correlation id may lead to the voter.
        publish(events.voted(article), time=now())


def results(article: Article, reader_id: int | None) -> dict[str, Any]:
    """Return the poll with its votes, as `api.polls.PollOutput` describes it. Raises FieldConflict if there is none."""
    poll = poll_of(article)
    votes = dict(article.votes.order_by("id").values_list("user_id", "options"))
    anonymized = AnonymizedVotes.of(article)
    rows = []
    for option in poll["options"]:
        voter_ids = [user_id for user_id, chosen in votes.items() if option in chosen]
        count = len(voter_ids) + anonymized.counts.get(option, 0)
        shown_ids = voter_ids if poll["names_shown"] else []
        rows.append({"text": option, "count": count, "voter_ids": shown_ids, "is_chosen": reader_id in voter_ids})
    voter_count = len(votes) + anonymized.voter_count
    return {**poll, "version": article.version, "is_open": is_open(article), "voter_count": voter_count, "results": rows}
