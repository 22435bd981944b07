"""The models of the article service.

An article has four version counters, and each of its events carries one: `version` counts changes to the text, poll, board and
visibility, `like_version` to the likes, `vote_version` to votes, and `moderation_version` to `locked` and `pinned`. A consumer
keeps the highest version that it has seen of each, and so ignores duplicates and late events. A counter is raised only while the
article's row is locked (`services.article_for_update`), so no two changes get the same number.
"""

from board_rules import text_limits
from board_rules.decisions.models import REASON_MAX
from board_rules.reading.policy import EVERYBODY
from django.db import models

TITLE_MAX = text_limits.TITLE_MAX
CONTENT_MAX = text_limits.CONTENT_MAX
PINNED_MAX = 5  # How many articles one board may have pinned.
SLUG_MAX = 50
BOARD_NAME_MAX = 50
LAST = 2**31 - 1  # The position of a board that nobody has moved. Such boards follow the others, the oldest first.
SITE_ID = 1
EMPTY_TITLE = "[deleted]"  # The title of an emptied article. The schema of the events does not allow an empty one.


class Origin(models.TextChoices):
    """Where the site's audience comes from."""

    DEFAULT = "default"  # Nobody has chosen it, so it follows the environment.
    CHOSEN = "chosen"
    INHERITED = "inherited"  # The site had it under a release before 2.0, by choice or not.


class Site(models.Model):
    """The single row with the site's settings. It is created when one of them, or a board's audience, first changes."""

    id = models.BigIntegerField(primary_key=True)
    reading = models.CharField(max_length=16, default=EVERYBODY)
    origin = models.CharField(max_length=16, default=Origin.DEFAULT.value, db_default=Origin.INHERITED.value)
    revision = models.CharField(max_length=16)  # A random token; a new one makes other services drop their cached audiences.

    class Meta:
        db_table = "article_site"


class Board(models.Model):
    """A section of the site, such as "Questions". Boards are never deleted. A migration creates the first ones."""

    id = models.BigIntegerField(primary_key=True)
    slug = models.CharField(max_length=SLUG_MAX, unique=True)
    name_ko = models.CharField(max_length=BOARD_NAME_MAX)
    name_en = models.CharField(max_length=BOARD_NAME_MAX)
    description = models.CharField(max_length=text_limits.BOARD_DESCRIPTION_MAX, default="", db_default="")  # Plain text.
    staff_only = models.BooleanField(default=False, db_default=False)  # Only staff may post there; all members may comment.
    listed = models.BooleanField(default=True, db_default=True)  # Whether the menu links to it.
    position = models.IntegerField(default=LAST, db_default=LAST)
    reading = models.CharField(max_length=16, default=EVERYBODY, db_default=EVERYBODY)  # Everybody, members or staff.

    class Meta:
        db_table = "board"


class Article(models.Model):
    """A post. Its id is a Snowflake id, which begins with the time, so sorting by id sorts by age."""

    id = models.BigIntegerField(primary_key=True)
    # No index of its own is needed: the index `article_board` begins with this column.
    board = models.ForeignKey(Board, on_delete=models.PROTECT, related_name="articles", db_index=False)
    title = models.CharField(max_length=TITLE_MAX)
    content = models.TextField()
    writer_id = models.BigIntegerField()  # Not a foreign key, because the accounts are in the database of the web service.
    created_at = models.DateTimeField()
    modified_at = models.DateTimeField()
    edited_by_staff = models.BooleanField(default=False, db_default=False)  # Whether the last edit was not by its author.
    is_emptied = models.BooleanField(default=False, db_default=False)  # Whether its author has deleted its texts, or has left.
    version = models.PositiveBigIntegerField(default=1)
    like_count = models.PositiveBigIntegerField(default=0)
    like_version = models.PositiveBigIntegerField(default=0)
    hidden_reason = models.CharField(max_length=REASON_MAX, default="", db_default="")  # Why staff hid it; empty if it is public.
    # Members can neither comment on a locked article nor edit it and its comments.
    locked = models.BooleanField(default=False, db_default=False)
    pinned = models.BooleanField(default=False, db_default=False)
    moderation_version = models.PositiveBigIntegerField(default=0, db_default=0)
    poll = models.JSONField(null=True)  # A `board_events.fields.Poll`.
    vote_version = models.PositiveBigIntegerField(default=0, db_default=0)

    class Meta:
        db_table = "article"
        indexes = [  # noqa: RUF012 - Django's own shape
            models.Index(fields=["board", "-id"], name="article_board"),
            models.Index(fields=["writer_id", "-id"], name="article_writer"),
            models.Index(fields=["board", "-id"], condition=models.Q(pinned=True), name="article_pinned"),
            models.Index(fields=["-like_count", "-id"], name="article_liked"),
            models.Index(fields=["board", "-like_count", "-id"], name="article_board_liked"),
        ]
        constraints = [  # noqa: RUF012
            models.CheckConstraint(
                condition=models.Q(is_emptied=False) | models.Q(title=EMPTY_TITLE, content=""), name="emptied_has_no_text"
            )
        ]

    @property
    def has_poll(self) -> bool:
        return self.poll is not None

    def count_voters(self) -> int:
        return self.votes.count() + AnonymizedVotes.of(self).voter_count


class Like(models.Model):
    """One user's like of one article. `Article.like_count` is the number of these rows, kept so that no read has to count."""

    # No index of its own is needed: that of the unique constraint begins with this column.
    article = models.ForeignKey(Article, on_delete=models.CASCADE, related_name="likes", db_index=False)
    user_id = models.BigIntegerField()
    created_at = models.DateTimeField()

    class Meta:
        db_table = "article_like"
        constraints = [models.UniqueConstraint(fields=["article", "user_id"], name="one_like_each")]  # noqa: RUF012
        indexes = [models.Index(fields=["user_id", "-article"], name="like_user")]  # noqa: RUF012


class Vote(models.Model):
    """One user's vote in an article's poll."""

    article = models.ForeignKey(Article, on_delete=models.CASCADE, related_name="votes", db_index=False)
    user_id = models.BigIntegerField(db_index=True)
    options = models.JSONField()  # The texts of the chosen options, sorted.

    class Meta:
        db_table = "article_vote"
        constraints = [models.UniqueConstraint(fields=["article", "user_id"], name="one_vote_each")]  # noqa: RUF012


class AnonymizedVotes(models.Model):
    """The sum of the votes that deleted accounts have left in a closed poll. It does not say who voted, or when."""

    # The table was released without a database constraint, so only Django deletes this row with its article.
    article = models.OneToOneField(Article, on_delete=models.CASCADE, primary_key=True, db_constraint=False, related_name="+")
    voter_count = models.PositiveIntegerField(default=0)
    counts = models.JSONField(default=dict)  # By the text of an option.

    class Meta:
        db_table = "article_anonymized_votes"

    @classmethod
    def of(cls, article: Article) -> "AnonymizedVotes":
        """Return the article's row, or an unsaved one without votes."""
        return cls.objects.filter(article=article).first() or cls(article=article)


class PollBackfill(models.Model):
    """An article whose events lack a newer field, such as `poll_text`. `poll_backfill` publishes it and deletes this row."""

    article_id = models.BigIntegerField(primary_key=True)

    class Meta:
        db_table = "article_poll_backfill"


class Tombstone(models.Model):
    """The record that an article was deleted, so that its deletion can be sent to Kafka again. It has no text and no writer."""

    id = models.BigIntegerField(primary_key=True)
    board_id = models.BigIntegerField()
    created_at = models.DateTimeField()
    version = models.PositiveBigIntegerField()

    class Meta:
        db_table = "article_tombstone"
