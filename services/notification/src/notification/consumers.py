"""The consumer group "notification": the events that it reads, and the notifications that each one causes.

The inbox (`servicekit.inbox`) calls each handler in the transaction that also stores the consumer's offset. A handler stores the
event's data, unless a newer version is known, and `notifying` then creates the missing notifications. So the result depends
neither on the order between partitions nor on duplicates. Deduplicating by event id would not do, because the services
sometimes republish their whole state under new event ids. A `Text` is this service's copy of an article or a comment.
"""

from datetime import datetime

from board_events import article, comment, user
from board_events.decision import Decided
from board_events.topics import ARTICLE_TOPIC, COMMENT_TOPIC, USER_TOPIC
from django.conf import settings
from servicekit.envelope import Envelope
from servicekit.inbox import InboxGroup
from servicekit.inbox.handling import before_handlers

from notification import locking
from notification.members import remove_member, store_member
from notification.models import ARTICLE, COMMENT, Decision, Text, key_of
from notification.notifying import make_notifier
from notification.texts import Content, Origin, store_text

group = InboxGroup(settings.INBOX_GROUP, topics=[ARTICLE_TOPIC, COMMENT_TOPIC, USER_TOPIC])

# The moderation actions that concern all texts of a member. Removing likes or dismissing reports notifies nobody.
ABOUT_ALL_TEXTS = ("remove_articles", "remove_comments")
before_handlers.connect(locking.lock_for)  # Each transaction first locks the articles that its events concern.


@group.handles(article.CREATED)
@group.handles(article.UPDATED)
def article_written(event: Envelope[article.Written]) -> None:
    data = event.data
    origin = Origin(data["writer_id"], data["created_at"])
    edited_by_staff, is_emptied = data.get("edited_by_staff", False), data.get("is_emptied", False)
    content = Content(data["content"], data["modified_at"], data["title"], data["board_id"], edited_by_staff, is_emptied)
    store_text(make_notifier(), event, origin, content)


@group.handles(comment.CREATED)
def comment_created(event: Envelope[comment.Created]) -> None:
    data = event.data
    origin = Origin(data["writer_id"], data["created_at"], data["parent_id"])
    content = Content(data["content"], data["created_at"], edited_by_staff=data.get("edited_by_staff", False))
    store_text(make_notifier(), event, origin, content)


@group.handles(comment.UPDATED)
def comment_updated(event: Envelope[comment.Updated]) -> None:
    data = event.data
    content = Content(data["content"], data["modified_at"], edited_by_staff=data.get("edited_by_staff", False))
    store_text(make_notifier(), event, origin=None, content=content)


@group.handles(article.HIDDEN)
@group.handles(article.DELETED)
@group.handles(comment.DELETED)
def text_removed(event: Envelope[article.Removed | comment.Deleted]) -> None:
    store_text(make_notifier(), event, origin=None, content=None)


@group.handles(article.DECIDED)
@group.handles(comment.DECIDED)
def decided_by_staff(event: Envelope[Decided]) -> None:
    data, notifier = event.data, make_notifier()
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


@group.handles(user.CREATED)
def user_created(event: Envelope[user.Created]) -> None:
    data = event.data
    joined_at = datetime.fromisoformat(data["created_at"])
    renamed_at = datetime.fromisoformat(data["renamed_at"]) if "renamed_at" in data else None
    store_member(
        make_notifier(),
        int(data["user_id"]),
        data["name"],
        joined_at,
        data["version"],
        renamed_at=renamed_at,
        past_names=data.get("past_names"),
    )


@group.handles(user.DELETED)
def user_deleted(event: Envelope[user.Deleted]) -> None:
    remove_member(make_notifier(), int(event.data["user_id"]), event.data["version"])
