"""The models of the notification service.

`Member`, `PastName`, `Text`, `Mention` and `Decision` are copies of Kafka's events. A `Notification` is derived from them. Its
read state, `Follow`, `Mute` and `Block` are in no event, and exist only here. Foreign keys have no database constraints, because
topics are consumed in any order: a comment may arrive before its article.
"""

from datetime import datetime, timedelta
from typing import TypeVar

from board_rules.name_history import DatedMention
from django.db import models

from notification import model_sql

# Notifications are deleted after this time. Older causes create none, so a republished event does not bring one back.
RETENTION = timedelta(days=90)
ARTICLE, COMMENT, BOARD = "article", "comment", "board"
KEY_MAX = 40
NAME_MAX = 64
M = TypeVar("M", bound=models.Model)


def key_of(kind: str, subject_id: int | str) -> str:
    """Return a key such as `comment:17`. Each service generates its own ids, so an id alone is ambiguous."""
    return f"{kind}:{subject_id}"


def where(model: type[M], condition: str, *values: object) -> list[M]:
    """Return the rows that match a SQL condition. Event handlers use this, because an ORM query costs several times as much."""
    return model_sql.select(model, condition, values)


class Beginning(models.Model):
    """A single row with the time when this database was created. Notifications of earlier events are created as already read."""

    at = models.DateTimeField()

    class Meta:
        db_table = "beginning"


class Member(models.Model):
    """An account. The row of a deleted account stays, without its name."""

    id = models.BigIntegerField(primary_key=True)
    name = models.CharField(max_length=NAME_MAX, db_index=True)  # Normalized by `mentions.fold`; empty once it is deleted.
    joined_at = models.DateTimeField(null=True)
    version = models.PositiveBigIntegerField()
    renamed_at = models.DateTimeField(null=True)

    class Meta:
        db_table = "member"

    @property
    def has_left(self) -> bool:
        return not self.name

    @property
    def named_at(self) -> datetime | None:
        return self.renamed_at or self.joined_at


class PastName(models.Model):
    """A period in which a member had an earlier name."""

    member_id = models.BigIntegerField(db_index=True)
    name_hash = models.CharField(max_length=64, db_index=True)  # From `name_history.hash_name`.
    since = models.DateTimeField()
    until = models.DateTimeField()

    class Meta:
        db_table = "past_name"


class Text(models.Model):
    """An article or a comment."""

    key = models.CharField(max_length=KEY_MAX, primary_key=True)
    article_id = models.BigIntegerField()
    version = models.PositiveBigIntegerField(default=0)  # The version of the newest event that was applied.
    is_shown = models.BooleanField(default=False)  # Neither deleted nor hidden.
    excerpt = models.TextField(default="")  # An article's title or a comment's beginning; empty unless it is shown.
    # These two are null until an event arrives that has them. Deletions and the edits of comments do not.
    writer_id = models.BigIntegerField(null=True, db_index=True)
    created_at = models.DateTimeField(null=True)
    parent = models.CharField(max_length=KEY_MAX, default="")  # The key of the comment that it replies to.
    # The board on which an article was last shown. It is null for a comment, and in rows of release 0.12 or earlier.
    board_id = models.BigIntegerField(null=True)
    handed_over_at = models.DateTimeField(null=True)  # When an imported text was given to its present writer.
    is_emptied = models.BooleanField(default=False, db_default=False)  # An article whose writer has deleted its texts.

    class Meta:
        db_table = "text"
        indexes = (
            models.Index(fields=("parent",), name="text_parent"),
            models.Index(fields=("article_id", "writer_id", "created_at"), name="text_writers"),
        )

    @property
    def is_comment(self) -> bool:
        return self.key.startswith(COMMENT)

    @property
    def subject_id(self) -> int:
        return int(self.key.partition(":")[2])


class Mention(models.Model):
    """A word after an `@` in a text. It is kept even if it matches no member, because the account's event may be late.

    When the text is hidden or deleted, the word is erased. The rest stays, so that a restored text means the same members.
    """

    text = models.ForeignKey(Text, models.DO_NOTHING, db_constraint=False, related_name="mentions")
    word = models.CharField(max_length=NAME_MAX)
    at = models.DateTimeField(db_index=True)  # When the text was written, or when an edit added the word.
    member_id = models.BigIntegerField(null=True)
    earliest_at = models.DateTimeField(null=True)  # Before `at` if an earlier version of the text may have had the mention.
    is_by_staff = models.BooleanField(default=False, db_default=False)  # Staff have added it, so it notifies nobody.

    class Meta:
        db_table = "mention"

    @property
    def dated(self) -> DatedMention:
        return DatedMention(self.word, self.earliest_at or self.at, self.at, self.member_id)


class Decision(models.Model):
    """A moderation decision that arrived before its text. It is stored until the writer of the text is known."""

    key = models.CharField(max_length=KEY_MAX, primary_key=True)  # The event's type and the decision's id.
    subject = models.TextField(db_index=True)  # The key of the text that it is about.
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
    THREAD = "thread"  # A comment in a followed thread.
    POST = "post"  # A new post (article) on a followed board.
    NOTICE = "notice"  # A post that staff announce to all members.
    REPORT = "report"  # An abuse report.
    APPLICANT = "applicant"  # An account that waits for approval.


# The kinds that only staff receive. They concern no post.
OF_STAFF = (Kind.REPORT, Kind.APPLICANT)
# These kinds reveal nothing of a post's content, so they are shown even if the post is deleted or private.
INDEPENDENT_KINDS = (Kind.DECISION, *OF_STAFF)


class Priority(models.IntegerChoices):
    """The order in which the web service collects notifications for mail."""

    # The recipient may not read the post, so the mail is held back until the post is moved.
    WITHHELD = 0
    PERSONAL = 1
    BULK = 2


class Notification(models.Model):
    """One member's notification of one cause. Whether it is visible also depends on other rows: see `selectors.shown`."""

    recipient_id = models.BigIntegerField()
    cause = models.CharField(max_length=KEY_MAX)  # What it reports: the key of a text or a decision.
    kind = models.CharField(max_length=10, choices=Kind)
    at = models.DateTimeField(db_index=True)
    actor_id = models.BigIntegerField(null=True, db_index=True)  # Who wrote the cause; null for a decision.
    # The text that it is about, and that text's article. Both are null for a decision about all texts of the recipient.
    text = models.ForeignKey(Text, models.DO_NOTHING, db_constraint=False, null=True, db_index=False, related_name="+")
    article = models.ForeignKey(Text, models.DO_NOTHING, db_constraint=False, null=True, db_index=False, related_name="+")
    action = models.TextField(default="")
    reason = models.TextField(default="")
    staff_id = models.BigIntegerField(null=True)  # Who made the decision. The recipient is not told.
    # An edit has removed the mention. The row stays, so that adding the mention again does not notify twice.
    is_withdrawn = models.BooleanField(default=False)
    is_muted = models.BooleanField(default=False)  # The cause was written while the recipient had muted the article.
    # Seen: it was in a list that the recipient opened. Read: the recipient opened it. A read one is also seen.
    is_seen = models.BooleanField(default=False)
    is_read = models.BooleanField(default=False)
    mail_priority = models.SmallIntegerField(choices=Priority, null=True)  # Null once the web service has collected it for mail.
    revision = models.BigIntegerField(default=0, db_default=0)  # `caching.revise` raises it.

    class Meta:
        db_table = "notification"
        constraints = (models.UniqueConstraint(fields=("cause", "recipient_id"), name="notification_once"),)
        indexes = (
            models.Index(fields=("recipient_id",), name="notification_recipient"),
            models.Index(fields=("article", "recipient_id"), name="notification_article"),
            models.Index(fields=("recipient_id",), name="notification_unseen", condition=models.Q(is_seen=False)),
            models.Index(fields=("recipient_id",), name="notification_unread", condition=models.Q(is_read=False)),
            models.Index(fields=("recipient_id", "revision"), name="notification_revised", condition=models.Q(revision__gt=0)),
            models.Index(
                fields=("mail_priority", "id"), name="notification_to_mail", condition=models.Q(mail_priority__isnull=False)
            ),
        )


class Mute(models.Model):
    """A member has turned off the notifications of an article's comments, replies and mentions."""

    member_id = models.BigIntegerField()
    article_id = models.BigIntegerField()
    since = models.DateTimeField()

    class Meta:
        db_table = "mute"
        constraints = (models.UniqueConstraint(fields=("member_id", "article_id"), name="mute_once"),)


class Block(models.Model):
    """A member has blocked another one. The web service owns this data, and sends a copy through the REST API."""

    member_id = models.BigIntegerField()
    blocked_id = models.BigIntegerField()

    class Meta:
        db_table = "block"
        constraints = (models.UniqueConstraint(fields=("member_id", "blocked_id"), name="block_once"),)


class BlockChange(models.Model):
    """A block that was set or lifted at this service's own port up to 1.4.0. It is deleted once the web service has it."""

    member_id = models.BigIntegerField(db_index=True)
    blocked_id = models.BigIntegerField()
    is_blocked = models.BooleanField()

    class Meta:
        db_table = "block_change"


class Follow(models.Model):
    """A member's choice about a thread or a board. Without one, they follow the threads in which they have written."""

    member_id = models.BigIntegerField(db_index=True)
    subject = models.CharField(max_length=KEY_MAX)  # The key of an article or a board.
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
    """A pending fan-out: a cause whose recipients are notified in batches. A notice's row stays, to record that it was sent."""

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
    """A member of staff. The web service sends the list through the REST API, so it is current even while the consumer lags."""

    id = models.BigIntegerField(primary_key=True)

    class Meta:
        db_table = "staff"
