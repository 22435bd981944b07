"""Rows of the notification service.

`Member`, `Text`, `Mention` and `Decision` are what the log says. A `Notification` follows from them, and keeps what its recipient
did with it; that, `Follow`, `Mute` and `Block` are in no event. Rows name each other without constraints, because topics are
read in any order: a comment may come before its article.
"""

from datetime import timedelta
from typing import TypeVar

from django.db import models

# Older causes have no notification. So one that was removed for its age is not made again by a republish.
RETENTION = timedelta(days=90)
ARTICLE, COMMENT, BOARD = "article", "comment", "board"
KEY_MAX = 40
NAME_MAX = 64
M = TypeVar("M", bound=models.Model)


def key_of(kind: str, subject_id: int | str) -> str:
    """Such as `comment:17`. Each service makes its own ids, so an id alone may name several things."""
    return f"{kind}:{subject_id}"


def where(model: type[M], condition: str, *values: object) -> list[M]:
    """The rows of a condition in SQL. For what each event looks up: building a query costs the ORM four times as much."""
    return list(model._default_manager.raw(f'SELECT * FROM "{model._meta.db_table}" WHERE {condition}', values))  # noqa: S608 - callers pass a literal condition


class Beginning(models.Model):
    """One row: when this database was made. What happened before is history."""

    at = models.DateTimeField()

    class Meta:
        db_table = "beginning"


class Member(models.Model):
    """Somebody who has an account, or had one."""

    id = models.BigIntegerField(primary_key=True)
    # As `mentions.fold` spells it; empty once they have left.
    name = models.CharField(max_length=NAME_MAX, db_index=True)
    joined_at = models.DateTimeField(null=True)
    version = models.PositiveBigIntegerField()

    class Meta:
        db_table = "member"

    @property
    def has_left(self) -> bool:
        return not self.name


class Text(models.Model):
    """An article or a comment."""

    key = models.CharField(max_length=KEY_MAX, primary_key=True)
    article_id = models.BigIntegerField(db_index=True)
    # Of the last event that was taken.
    version = models.PositiveBigIntegerField(default=0)
    # Neither deleted nor hidden.
    is_shown = models.BooleanField(default=False)
    # An article's title, the beginning of a comment; empty unless it is shown.
    excerpt = models.TextField(default="")
    # Null while only events are known that do not say them.
    writer_id = models.BigIntegerField(null=True, db_index=True)
    created_at = models.DateTimeField(null=True)
    # The key of the comment that it replies to.
    parent = models.CharField(max_length=KEY_MAX, default="")
    # The board on which an article was last shown. It is null for a comment, and in rows of release 0.12 or earlier.
    board_id = models.BigIntegerField(null=True)

    class Meta:
        db_table = "text"
        indexes = (models.Index(fields=("parent",), name="text_parent"),)

    @property
    def is_comment(self) -> bool:
        return self.key.startswith(COMMENT)

    @property
    def subject_id(self) -> int:
        return int(self.key.partition(":")[2])


class Mention(models.Model):
    """A word behind an `@` in a text that is shown. It is kept also when it names nobody: that account's event may be late."""

    text = models.ForeignKey(Text, models.DO_NOTHING, db_constraint=False, related_name="mentions")
    word = models.CharField(max_length=NAME_MAX)
    # When the text was written, or edited to have it.
    at = models.DateTimeField(db_index=True)
    member_id = models.BigIntegerField(null=True)

    class Meta:
        db_table = "mention"


class Decision(models.Model):
    """What staff decided about a text. It waits here until the writer of that is known."""

    # The type of its event, and its id.
    key = models.CharField(max_length=KEY_MAX, primary_key=True)
    subject = models.TextField(db_index=True)
    action = models.TextField()
    reason = models.TextField()
    staff_id = models.BigIntegerField(null=True)
    at = models.DateTimeField()

    class Meta:
        db_table = "decision"


class Kind(models.TextChoices):
    COMMENT = "comment"
    REPLY = "reply"
    MENTION = "mention"
    DECISION = "decision"
    # A comment in a followed thread, and a post on a followed board.
    THREAD = "thread"
    POST = "post"
    NOTICE = "notice"
    REPORT = "report"
    # An account that waits for approval.
    APPLICANT = "applicant"


# These are the staff's shared queues, and concern no post.
OF_STAFF = (Kind.REPORT, Kind.APPLICANT)


class Priority(models.IntegerChoices):
    """The order in which notifications are handed over for mail."""

    # The recipient could not read the post. It is handed over only after that has been moved.
    WITHHELD = 0
    PERSONAL = 1
    BULK = 2


class Notification(models.Model):
    """One member is told of one cause. Whether it is shown depends on other rows: see `selectors.shown`."""

    recipient_id = models.BigIntegerField()
    # The key of a text or a decision.
    cause = models.CharField(max_length=KEY_MAX)
    kind = models.CharField(max_length=10, choices=Kind)
    at = models.DateTimeField(db_index=True)
    # Who wrote the cause; null for a decision.
    actor_id = models.BigIntegerField(null=True, db_index=True)
    # What it is about, and the article on whose page that is. Null for a decision about all texts of the recipient.
    text = models.ForeignKey(Text, models.DO_NOTHING, db_constraint=False, null=True, db_index=False, related_name="+")
    article = models.ForeignKey(Text, models.DO_NOTHING, db_constraint=False, null=True, related_name="+")
    action = models.TextField(default="")
    reason = models.TextField(default="")
    # An edit took the name out again. The row stays, so that putting it back tells nobody twice.
    is_withdrawn = models.BooleanField(default=False)
    # It came while its article was muted.
    is_muted = models.BooleanField(default=False)
    # It was in a list that the recipient opened; they followed it. What is read is seen as well.
    is_seen = models.BooleanField(default=False)
    is_read = models.BooleanField(default=False)
    # Set until services/web has collected it for mail.
    mail_priority = models.SmallIntegerField(choices=Priority, null=True)

    class Meta:
        db_table = "notification"
        constraints = (models.UniqueConstraint(fields=("cause", "recipient_id"), name="notification_once"),)
        indexes = (
            models.Index(fields=("recipient_id",), name="notification_recipient"),
            models.Index(fields=("recipient_id",), name="notification_unseen", condition=models.Q(is_seen=False)),
            models.Index(fields=("recipient_id",), name="notification_unread", condition=models.Q(is_read=False)),
            models.Index(
                fields=("mail_priority", "id"), name="notification_to_mail", condition=models.Q(mail_priority__isnull=False)
            ),
        )


class Mute(models.Model):
    """A member wants to hear nothing of what is written below an article."""

    member_id = models.BigIntegerField()
    article_id = models.BigIntegerField()
    since = models.DateTimeField()

    class Meta:
        db_table = "mute"
        constraints = (models.UniqueConstraint(fields=("member_id", "article_id"), name="mute_once"),)


class Block(models.Model):
    """A member has blocked somebody. services/web owns that, and tells it here."""

    member_id = models.BigIntegerField()
    blocked_id = models.BigIntegerField()

    class Meta:
        db_table = "block"
        constraints = (models.UniqueConstraint(fields=("member_id", "blocked_id"), name="block_once"),)


class Follow(models.Model):
    """A member's choice about a thread or a board. Without one, they follow the threads in which they have written."""

    member_id = models.BigIntegerField(db_index=True)
    # The key of an article or a board.
    subject = models.CharField(max_length=KEY_MAX)
    is_following = models.BooleanField()
    since = models.DateTimeField()

    class Meta:
        db_table = "follow"
        constraints = (models.UniqueConstraint(fields=("subject", "member_id"), name="follow_once"),)

    @property
    def article_id(self) -> int | None:
        return int(self.subject.partition(":")[2]) if self.subject.startswith(ARTICLE) else None

    @property
    def board_id(self) -> int | None:
        return int(self.subject.partition(":")[2]) if self.subject.startswith(BOARD) else None


class Broadcast(models.Model):
    """A cause whose recipients `fan_out` has yet to notify. That of a notice stays afterwards, to show that it was sent."""

    cause = models.CharField(max_length=KEY_MAX, primary_key=True)
    kind = models.CharField(max_length=10, choices=Kind)
    # Whose followers are notified, as in `Follow`. It is empty for a notice, which goes to all members.
    subject = models.CharField(max_length=KEY_MAX)
    article_id = models.BigIntegerField()
    actor_id = models.BigIntegerField()
    at = models.DateTimeField()
    # The members up to this id have been notified. It is null when all have.
    after_id = models.BigIntegerField(null=True, default=0)

    class Meta:
        db_table = "broadcast"


class Staff(models.Model):
    """A member of staff. services/web sends the list by REST, so that it is current also while the log is not."""

    id = models.BigIntegerField(primary_key=True)

    class Meta:
        db_table = "staff"
