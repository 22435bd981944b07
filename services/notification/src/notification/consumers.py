"""The handlers of Kafka events about articles, comments, accounts and moderation decisions.

The inbox (`servicekit.inbox`) calls each handler in the transaction that also stores the consumer's offset. A handler stores the
event's data, unless a newer version is known, and `notifying` then creates the missing notifications. So the result depends
neither on the order between partitions nor on duplicates. Deduplicating by event id would not do, because the services
sometimes republish their whole state under new event ids. A `Text` is this service's copy of an article or a comment.
"""

from collections.abc import Callable
from datetime import datetime

from board_events import article, comment, user
from board_events.catalog import CATALOG
from board_rules import mentions
from board_rules.excerpts import excerpt
from django.db.models import Q
from servicekit.envelope import Envelope
from servicekit.inbox.handling import Handler, before_handlers, handles

from notification import badges, locking, notifying
from notification.models import (
    ARTICLE,
    COMMENT,
    NAME_MAX,
    Block,
    Broadcast,
    Decision,
    Follow,
    Kind,
    Member,
    Mention,
    Mute,
    Notification,
    Staff,
    Text,
    key_of,
    where,
)
from notification.notifying import Notifier

# The moderation actions that concern all texts of a member. Removing likes or dismissing reports notifies nobody.
ABOUT_ALL_TEXTS = ("remove_articles", "remove_comments")
Effect = Callable[[Envelope, Notifier], None]
HANDLERS: dict[str, Handler] = {}
before_handlers.connect(locking.lock_for)  # Each transaction first locks the articles that its events concern.


def _on(*types: str) -> Callable[[Effect], Effect]:  # Registers a handler for these event types, and passes it a `Notifier`.
    def register(effect: Effect) -> Effect:
        for name in types:
            HANDLERS[name] = handles(name, topic=CATALOG[name].topic)(lambda event: effect(event, notifying.make_notifier()))
        return effect

    return register


def text_key(event: Envelope) -> str:  # The key of the event's `Text`, such as "comment:17".
    return key_of(COMMENT, event.data["comment_id"]) if "comment_id" in event.data else key_of(ARTICLE, event.subject)


@_on(article.CREATED, article.UPDATED, article.HIDDEN, article.DELETED, comment.CREATED, comment.UPDATED, comment.DELETED)
def text_changed(event: Envelope, notifier: Notifier) -> None:
    """Store the text, and create what notifications it causes. Edits and deletions may lack the writer, who is learned later."""
    data, key, version = event.data, text_key(event), event.aggregateversion or 0
    stored = next(iter(where(Text, '"key" = %s', key)), None)
    text = stored or Text(key=key, article_id=int(data["article_id"]))
    old_values = (text.version, text.is_shown, text.excerpt, text.board_id)
    reveals_writer = text.writer_id is None and "writer_id" in data  # Whether this is the first event that names the writer.
    was_shown = text.is_shown
    is_moved = not reveals_writer and _is_move(text, event)
    if version > text.version and text.writer_id is not None and text.writer_id != int(data.get("writer_id", text.writer_id)):
        reveals_writer = True  # An account has taken over an imported text, and with it the decisions about that.
        Notification.objects.filter(recipient_id=text.writer_id, text=text, kind=Kind.DECISION).update(
            recipient_id=int(data["writer_id"]), is_seen=True, is_read=True, mail_priority=None
        )
    if reveals_writer:
        text.writer_id, text.created_at = int(data["writer_id"]), datetime.fromisoformat(data["created_at"])
        text.parent = key_of(COMMENT, data["parent_id"]) if data.get("parent_id") else ""
    if version >= text.version:
        text.version = version
        _update_content(text, event, notifier, is_new=stored is None)
    # Most republished texts are unchanged, and need no write.
    if reveals_writer or old_values != (text.version, text.is_shown, text.excerpt, text.board_id):
        text.save(force_insert=stored is None)
    notifier.sync_notifications(text, is_new=stored is None)
    if reveals_writer:
        notifier.sync_dependents(text)  # Handles the comments and decisions that arrived before this text.
        notifier.notify_followers(text, data.get("board_id", ""))
    if is_moved:
        notifier.notify_of_move(text, event.time)
    # Hiding or showing a text changes the unseen counts (badges) of its recipients. A new comment has no earlier recipients.
    if text.is_shown != was_shown and not (stored is None and text.is_comment):
        badges.mark_recipients_changed(Notification.objects.filter(Q(cause=key) if text.is_comment else Q(article=key)))


def _is_move(text: Text, event: Envelope) -> bool:
    """Whether the event moves a known article to another board. A hidden article's move is detected when it is shown again."""
    data = event.data
    if event.type != article.UPDATED or (event.aggregateversion or 0) <= text.version:
        return False
    if text.board_id is not None:
        return text.board_id != int(data["board_id"])
    # Old rows have no board. An edit sets `modified_at` to the event's time and a move does not, so a later event is a move.
    return text.is_shown and event.republished is None and event.time > datetime.fromisoformat(data["modified_at"])


def _update_content(text: Text, event: Envelope, notifier: Notifier, *, is_new: bool) -> None:
    """Set the text's visibility, board and excerpt, and store its @mentions. A deleted or hidden text has no "content"."""
    data = event.data
    has_content = "content" in data and not notifier.has_left(text.writer_id)  # `has_left`: the account is deleted.
    # The article of a deleted account stays visible, because it has the comments of others.
    text.is_shown = has_content if text.is_comment else "content" in data
    if text.is_shown and not text.is_comment:
        text.board_id = int(data["board_id"])
    text.excerpt = (data.get("title") or excerpt(data["content"])) if has_content else ""
    words = mentions.words_in(f"{data.get('title', '')}\n\n{data['content']}") if has_content else []
    stored_words = set() if is_new else {mention.word for mention in where(Mention, "text_id = %s", text.key)}
    if removed_words := stored_words - set(words):
        text.mentions.filter(word__in=removed_words).delete()
    if new_words := [word for word in words if word not in stored_words]:
        at = datetime.fromisoformat(data.get("modified_at") or data["created_at"])
        Mention.objects.bulk_create(_resolve_members([Mention(text_id=text.key, word=word, at=at) for word in new_words]))


def _resolve_members(mention_rows: list[Mention]) -> list[Mention]:
    """Set each mention's `member_id` by the longest matching name. Members who joined after the mention do not match."""
    names = [mentions.names_in(mention.word) for mention in mention_rows]  # What each word may stand for, longest first.
    members = Member.objects.filter(name__in={name for candidates in names for name in candidates}).order_by("joined_at")
    by_name: dict[str, list[Member]] = {}
    for member in members:
        by_name.setdefault(member.name, []).insert(0, member)  # A name can be reused, so its latest holder comes first.
    for mention, candidates in zip(mention_rows, names, strict=True):
        matches = (member for name in candidates for member in by_name.get(name, ()))
        mention.member_id = next((member.id for member in matches if member.joined_at and member.joined_at <= mention.at), None)
    return mention_rows


@_on(article.DECIDED, comment.DECIDED)
def decision_made(event: Envelope, notifier: Notifier) -> None:
    data = event.data
    decision = Decision(
        key=key_of(event.type, data["decision_id"]),
        subject=key_of(data["kind"], data["subject_id"]),
        action=data["action"],
        reason=data["reason"],
        staff_id=int(data["staff_id"]) if data["staff_id"] else None,
        at=datetime.fromisoformat(data["created_at"]),
    )
    if decision.action in ABOUT_ALL_TEXTS:
        notifier.notify_of_decision(decision, int(data["subject_id"]), None)
    elif data["kind"] in (ARTICLE, COMMENT):
        text = Text.objects.filter(key=decision.subject).first()
        if text is None or text.writer_id is None:  # The writer is unknown yet, so keep the decision until the text arrives.
            decision.save()
        else:
            notifier.notify_of_decision(decision, text.writer_id, text)


@_on(user.CREATED)
def member_joined(event: Envelope, notifier: Notifier) -> None:
    data = event.data
    name = mentions.fold(data["name"])[:NAME_MAX]  # Normalized like the words of mentions.
    joined_at = datetime.fromisoformat(data["created_at"])
    member = Member(int(event.subject), name, joined_at, data["version"])
    stored_member = notifier.find_member(int(event.subject))
    if stored_member is not None and stored_member.version > member.version:
        return
    notifier.save_member(member)
    if stored_member is not None and (stored_member.name, stored_member.joined_at) == (name, joined_at):
        return
    # Notifications of what happened before the account was created count as read.
    if Notification.objects.filter(recipient_id=member.id, at__lt=joined_at).update(is_seen=True, is_read=True):
        badges.mark_changed(member.id)
    # Resolve the mentions of this name that were consumed before the account's event.
    for mention in _resolve_members(list(Mention.objects.filter(at__gte=joined_at, word__startswith=name))):
        if mention.member_id == member.id:
            mention.save()
            notifier.sync_notifications(mention.text)


@_on(user.DELETED)
def member_left(event: Envelope, notifier: Notifier) -> None:
    stored_member = notifier.find_member(int(event.subject))
    if stored_member is None or stored_member.version <= event.data["version"]:
        notifier.save_member(Member(int(event.subject), name="", joined_at=None, version=event.data["version"]))
        if stored_member is None or not stored_member.has_left:
            erase_member(int(event.subject))


def erase_member(member_id: int) -> None:
    """Erase the notifications, settings and excerpts of a deleted account. The deletions of its texts may arrive much later."""
    notifications = Notification.objects.filter(Q(recipient_id=member_id) | Q(actor_id=member_id))
    badges.mark_recipients_changed(notifications)
    notifications.delete()
    Follow.objects.filter(member_id=member_id).delete()
    Broadcast.objects.filter(actor_id=member_id).exclude(kind=Kind.NOTICE).delete()
    # A notice (a post that staff announce to all) must still reach everybody, so only its sender is erased. No member has id 0.
    Broadcast.objects.filter(actor_id=member_id).update(actor_id=0)
    Staff.objects.filter(id=member_id).delete()
    Mute.objects.filter(member_id=member_id).delete()
    Block.objects.filter(Q(member_id=member_id) | Q(blocked_id=member_id)).delete()
    Mention.objects.filter(text__writer_id=member_id).delete()
    texts = Text.objects.filter(writer_id=member_id)
    texts.update(excerpt="")
    texts.filter(key__startswith=COMMENT).update(is_shown=False)
