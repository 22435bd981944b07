"""Keeps this service's copy of each article and comment, a `Text`, and creates the notifications that a change of it causes."""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime

from board_events import article
from board_rules import mentions
from board_rules.excerpts import excerpt
from board_rules.name_history import Holder, NameHistory, hash_name
from django.db.models import Q
from django.db.models.functions import Coalesce
from servicekit.envelope import Envelope

from notification import badges, caching, model_sql
from notification.models import ARTICLE, COMMENT, Decision, Kind, Member, Mention, Notification, PastName, Text, key_of, where
from notification.notifying import ID_TOLERANCE, Notifier


@dataclass(frozen=True)
class Origin:
    """Who has created a text, and when. `parent_id` is the comment that a reply answers."""

    writer_id: str
    created_at: str
    parent_id: str | None = None


@dataclass(frozen=True)
class Content:
    """What a text says since `written_at`. Only an article has a title and a board."""

    body: str
    written_at: str
    title: str = ""
    board_id: str = ""
    edited_by_staff: bool = False
    is_emptied: bool = False


def text_key(event: Envelope) -> str:  # The key of the event's `Text`, such as "comment:17".
    return key_of(COMMENT, event.data["comment_id"]) if "comment_id" in event.data else key_of(ARTICLE, event.subject)


def store_text(notifier: Notifier, event: Envelope[object], origin: Origin | None, content: Content | None) -> None:
    """Store the text that the event is about, and create what notifications it causes.

    A deleted or hidden text has no `content`. A removal or a comment's edit has no `origin`, and may arrive first.
    """
    key, version = text_key(event), event.aggregateversion or 0
    stored = next(iter(where(Text, '"key" = %s', key)), None)
    text = stored or Text(key=key, article_id=int(event.subject))
    old_values = (text.version, text.is_shown, text.excerpt, text.board_id, text.is_emptied)
    was_shown = text.is_shown
    # The first event that names the writer is no move, because the article was in no board before.
    is_moved = text.writer_id is not None and content is not None and _is_move(text, event, content)
    is_handed_over = _hand_over(notifier, text, event, is_restored=content is not None and not was_shown)
    reveals_writer = is_handed_over or (origin is not None and _take_origin(text, origin))
    has_mentions = False
    if version >= text.version:
        text.version = version
        has_mentions = _update_content(text, content, notifier, is_new=stored is None)
    if stored is None:
        model_sql.insert(text)
    # Most republished texts are unchanged, and need no write.
    elif reveals_writer or old_values != (text.version, text.is_shown, text.excerpt, text.board_id, text.is_emptied):
        text.save()
    if stored is not None or text.is_comment or has_mentions:  # A new article without mentions concerns only followers.
        notifier.sync_notifications(text, is_new=stored is None, may_have_mentions=stored is not None or has_mentions)
    has_dependents = False
    if reveals_writer:
        has_dependents = notifier.sync_dependents(text)  # Handles the comments and decisions that arrived before this text.
        notifier.notify_followers(text, content.board_id if content is not None else "")
    if is_moved:
        notifier.notify_of_move(text, event.time)
    # Hiding or showing a text changes the unseen counts (badges) of its recipients. A new text has no earlier recipients,
    # except those of the comments that arrived before it.
    if text.is_shown != was_shown and (stored is not None or has_dependents):
        note_visibility_change(text.key)


def note_visibility_change(key: str) -> None:
    """Make the badges and the cached totals follow a text that was just hidden or shown."""
    notifications = Notification.objects.filter(Q(cause=key) if key.startswith(COMMENT) else Q(article=key))
    badges.mark_recipients_changed(notifications)
    caching.revise(notifications)


def _hand_over(notifier: Notifier, text: Text, event: Envelope, *, is_restored: bool) -> bool:
    """Change a known text's writer if the event names another one, and return whether it does.

    This happens when an account takes over an imported text, which may be hidden. The decisions about the text go with it.
    """
    former_id = text.writer_id
    if former_id is None or (event.aggregateversion or 0) <= text.version:
        return False
    writer_id = int(event.data.get("writer_id", former_id))
    if writer_id == former_id:
        return False
    text.writer_id = writer_id
    # Events of release 1.2.0 name a hidden text's new writer only when it is restored, which staff have decided just before.
    text.handed_over_at = event.time - ID_TOLERANCE if is_restored else event.time
    for row in Notification.objects.filter(recipient_id=former_id, text=text, kind=Kind.DECISION).order_by("id"):
        decision = Decision(key=row.cause, action=row.action, reason=row.reason, staff_id=row.staff_id, at=row.at)
        row.delete()
        badges.mark_changed(former_id)
        notifier.notify_of_decision(decision, writer_id, text)
    return True


def _take_origin(text: Text, origin: Origin) -> bool:
    """Set the text's writer if it is unknown, and return whether it was."""
    if text.writer_id is not None:
        return False
    text.writer_id, text.created_at = int(origin.writer_id), datetime.fromisoformat(origin.created_at)
    text.parent = key_of(COMMENT, origin.parent_id) if origin.parent_id else ""
    return True


def _is_move(text: Text, event: Envelope[object], content: Content) -> bool:
    """Whether the event moves a known article to another board. A hidden article's move is detected when it is shown again."""
    if event.type != article.UPDATED or (event.aggregateversion or 0) <= text.version:
        return False
    if text.board_id is not None:
        return text.board_id != int(content.board_id)
    # Old rows have no board. An edit sets `written_at` to the event's time and a move does not, so a later event is a move.
    return text.is_shown and event.republished is None and event.time > datetime.fromisoformat(content.written_at)


def _update_content(text: Text, content: Content | None, notifier: Notifier, *, is_new: bool) -> bool:
    """Set the text's visibility, board and excerpt, and store its @mentions. Return whether it has any."""
    # Nothing is kept of what a deleted account wrote. Its article stays visible, because that has the comments of others.
    kept = content if content is not None and not notifier.has_left(text.writer_id) else None
    was_shown = text.is_shown
    text.is_shown = (kept if text.is_comment else content) is not None
    if content is not None and not text.is_comment:
        text.board_id = int(content.board_id)
    text.is_emptied = content is not None and content.is_emptied
    text.excerpt = (kept.title or excerpt(kept.body)) if kept is not None else ""
    words = mentions.words_in(f"{kept.title}\n\n{kept.body}") if kept is not None else []
    stored = [] if is_new else where(Mention, "text_id = %s ORDER BY id", text.key)
    if kept is not None:
        _store_mentions(text, kept, words, stored, is_first_seen=not was_shown and not stored)
    elif stored:
        erase_mention_words(text.key)
    return bool(words)


def erase_mention_words(key: str) -> None:
    """Erase the words of a hidden or deleted text. Whom they meant is kept, in case staff restore the text."""
    Mention.objects.filter(text=key, member_id=None).delete()
    Mention.objects.filter(text=key).update(word="")


def _store_mentions(text: Text, content: Content, words: list[str], stored: list[Mention], *, is_first_seen: bool) -> None:
    written_at = datetime.fromisoformat(content.written_at)
    if not content.edited_by_staff:
        _adopt_staff_mentions(stored, written_at)
    stored_words = {mention.word for mention in stored}
    if removed_words := stored_words - set(words):
        text.mentions.filter(word__in=removed_words).delete()
    if stored_words.issuperset(words):
        return
    history = load_history([*words, *stored_words])
    if is_first_seen:  # A purge may have erased earlier versions from the log, and any of them may have had the mention.
        dated = [history.date(word, text.created_at or written_at, written_at) for word in words]
    else:
        dated = history.after_edit([mention.dated for mention in stored], words, written_at)
    new_mentions = [
        Mention(text_id=text.key, word=word, earliest_at=earliest, at=latest, member_id=member_id)
        for word, earliest, latest, member_id in dated
        if word not in stored_words
    ]
    if content.edited_by_staff:
        _mark_staff_mentions(text, new_mentions)
    Mention.objects.bulk_create(new_mentions)


def _mark_staff_mentions(text: Text, new_mentions: list[Mention]) -> None:
    """Silence the mentions that staff have added, because their notifications would name the text's writer as the sender.

    The writer's own mention also looks new if staff have changed the words behind the name, or have restored a hidden text.
    """
    notified_ids = set(Notification.objects.filter(cause=text.key, kind=Kind.MENTION).values_list("recipient_id", flat=True))
    for mention in new_mentions:
        mention.is_by_staff = mention.member_id not in notified_ids


def _adopt_staff_mentions(stored: list[Mention], edited_at: datetime) -> None:
    """Make the mentions that staff have added the writer's own, as of the writer's edit."""
    for mention in stored:
        if mention.is_by_staff:
            mention.is_by_staff = False
            mention.at = edited_at
            resolve_members([mention])
            mention.save()


def load_history(words: Iterable[str]) -> NameHistory:
    """Load the past and present holders of every name that these words may mean."""
    names_by_hash = {hash_name(name): name for word in words for name in mentions.names_in(word)}
    members = Member.objects.filter(name__in=names_by_hash.values()).order_by(Coalesce("renamed_at", "joined_at").desc())
    holders = []
    taken_at: dict[str, datetime] = {}
    for member in members:
        assert member.named_at is not None, "only a deleted account lacks it"
        # Two members seem to have one name while the earlier one's change or deletion is still on its way.
        holders.append(Holder(member.id, member.name, member.named_at, until=taken_at.get(member.name)))
        taken_at[member.name] = member.named_at
    for past in PastName.objects.filter(name_hash__in=names_by_hash):
        holders.append(Holder(past.member_id, names_by_hash[past.name_hash], past.since, past.until))
    return NameHistory(holders)


def resolve_members(mention_rows: list[Mention]) -> list[Mention]:
    """Set each mention's `member_id` to whoever had the name then. A member whose name of that time is unknown stays."""
    history = load_history(mention.word for mention in mention_rows)
    for mention in mention_rows:
        dated = mention.dated
        if not history.lacks_member(dated):
            mention.member_id = history.date(dated.word, dated.earliest, dated.latest).member_id
    return mention_rows
