"""Finds the members whom the mentions in a page's texts mean, with at most one query and one request (ADR 0101).

A text's own times nearly always tell. They do not if a mentioned name has changed hands between the writing and the last edit.
Only then is the notification service asked, which has seen every edit and knows when each mention was typed.
"""

import logging
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, NamedTuple

from board_rules.name_history import RESERVATION, TEXTS_PER_REQUEST, DatedMention, Holder, NameHistory, resolve_among
from django.conf import settings
from django.utils import timezone
from servicekit import ids
from servicekit.rest import service_key
from servicekit.rest.problems import Unavailable

from board_web.accounts.selectors import Candidates, mention_candidates
from board_web.shared.clients import http

log = logging.getLogger(__name__)


class Source(NamedTuple):
    """A text with mentions. `key` identifies it in the notification service, as in "comment:17"."""

    key: str
    created_at: datetime
    modified_at: datetime
    is_imported: bool = False

    @classmethod
    def of(cls, text: Mapping[str, Any] | None) -> "Source":
        """Describe a post or a comment as its service returns it. None stands for a text that is being written now."""
        if text is None:
            now = timezone.now()
            return cls("", now, now)
        kind = "article" if text.get("title") else "comment"
        created_at = datetime.fromisoformat(text["created_at"])
        modified_at = datetime.fromisoformat(text["modified_at"]) if text.get("modified_at") else created_at
        text_id = text.get("id", 0)  # The copy in a report form has no id.
        return cls(f"{kind}:{text_id}", created_at, modified_at, ids.is_imported(text_id))


class Target(NamedTuple):
    typed_name: str  # Folded.
    present_name: str


def find_targets(words_by_source: Mapping[Source, Sequence[str]]) -> dict[tuple[Source, str], Target]:
    """Map each text and folded word to the member whom it means. Words that mean nobody are left out."""
    candidates = mention_candidates(word for words in words_by_source.values() for word in words)
    ambiguous = {
        source: words
        for source, words in words_by_source.items()
        if any(_depends_on_edits(candidates[word], source) for word in words)
    }
    dated = _date_mentions(ambiguous, candidates) if ambiguous else {}
    targets = {}
    for source, words in words_by_source.items():
        for word in words:
            holders = list(candidates[word])
            if mention := dated.get((source, word)):
                holder = _linked_holder(holders, source, mention.earliest, mention.latest)
            else:
                holder = _undisputed_holder(holders, source)
            if holder is not None and (present_name := candidates[word][holder]):
                targets[source, word] = Target(holder.name, present_name)
    return targets


def _depends_on_edits(candidates: Candidates, source: Source) -> bool:
    """Whether a word's meaning may have changed between the writing of the text and its last edit."""
    changes = [holder.since for holder in candidates]
    for holder in candidates:
        if holder.until is not None:
            changes += [holder.until, holder.until + RESERVATION]
    return any(source.created_at < time <= source.modified_at for time in changes)


def _linked_holder(holders: Sequence[Holder], source: Source, earliest: datetime, latest: datetime) -> Holder | None:
    """Return whom the mention meant. In an imported text, that may be the first member who took the name afterwards.

    In any other text, a name without a holder may be that of a deleted account, and a later holder is then somebody else.
    """
    if holder := resolve_among(holders, earliest, latest):
        return holder
    if not source.is_imported or any(holder.reserves_at(earliest) for holder in holders):
        return None
    return next((holder for holder in holders if holder.since > earliest), None)


def _undisputed_holder(holders: Sequence[Holder], source: Source) -> Holder | None:
    """Judge by the text's times alone. If two members had the name between them, no link is better than a wrong one."""
    holder = _linked_holder(holders, source, source.created_at, source.modified_at)
    if holder is None:
        return None
    namesakes = (other for other in holders if other.name == holder.name and other.member_id != holder.member_id)
    is_disputed = any(source.created_at < other.since <= source.modified_at for other in namesakes)
    return None if is_disputed else holder


def _date_mentions(
    words_by_source: Mapping[Source, Sequence[str]], candidates: Mapping[str, Candidates]
) -> dict[tuple[Source, str], DatedMention]:
    """Find out when each word was typed. Texts that the notification service cannot tell about are left out."""
    stored = _fetch_mentions([source.key for source in words_by_source])
    history = NameHistory({holder for holders in candidates.values() for holder in holders})
    dated = {}
    for source, words in words_by_source.items():
        if source.key in stored:
            # The service may not have consumed the last edit yet, so that edit is applied here in the same way.
            for mention in history.after_edit(stored[source.key], words, source.modified_at):
                dated[source, mention.word] = mention
    return dated


def _fetch_mentions(keys: list[str]) -> dict[str, list[DatedMention]]:
    if "notification" in settings.SERVICES_OFF:
        return {}
    url = f"{settings.NOTIFICATION_URL}/v1/internal/mentions"
    query = {"texts": ",".join(keys[:TEXTS_PER_REQUEST])}
    try:
        items = http.ask("GET", url, query=query, headers=service_key.headers()).body["items"]
    except (http.Refused, Unavailable) as error:
        log.warning("mentions of names that have changed hands may lack their links: %s", error)
        return {}
    return {item["key"]: [_parse_mention(mention) for mention in item["mentions"]] for item in items}


def _parse_mention(data: Mapping[str, Any]) -> DatedMention:
    member_id = int(data["member_id"]) if data["member_id"] else None
    return DatedMention(data["word"], datetime.fromisoformat(data["earliest"]), datetime.fromisoformat(data["latest"]), member_id)
