"""Rows of the article service.

`version` counts the changes of the article itself, `like_version` those of its likes, and `moderation_version` those of `locked`
and `pinned`. All are raised under the lock of the article's row, so events of one article have one order.
"""

from board_rules import text_limits
from board_rules.decisions.models import REASON_MAX
from django.db import models

TITLE_MAX = text_limits.TITLE_MAX
CONTENT_MAX = text_limits.CONTENT_MAX
# Of one board.
PINNED_MAX = 5
SLUG_MAX = 50
BOARD_NAME_MAX = 50
# The position of a board that nobody has moved. Such boards follow the others, the oldest first.
LAST = 2**31 - 1


class Board(models.Model):
    """What articles are sorted into. Boards are never removed. The first six are made by a migration."""

    id = models.BigIntegerField(primary_key=True)
    slug = models.CharField(max_length=SLUG_MAX, unique=True)
    name_ko = models.CharField(max_length=BOARD_NAME_MAX)
    name_en = models.CharField(max_length=BOARD_NAME_MAX)
    # Whether staff alone may write there; everybody may comment.
    staff_only = models.BooleanField(default=False, db_default=False)
    # Whether menus lead there.
    listed = models.BooleanField(default=True, db_default=True)
    position = models.IntegerField(default=LAST, db_default=LAST)

    class Meta:
        db_table = "board"


class Article(models.Model):
    """A post. The id is a snowflake id: newer articles have larger ones."""

    id = models.BigIntegerField(primary_key=True)
    # The index below begins with the board.
    board = models.ForeignKey(Board, on_delete=models.PROTECT, related_name="articles", db_index=False)
    title = models.CharField(max_length=TITLE_MAX)
    content = models.TextField()
    writer_id = models.BigIntegerField()
    created_at = models.DateTimeField()
    modified_at = models.DateTimeField()
    version = models.PositiveBigIntegerField(default=1)
    like_count = models.PositiveBigIntegerField(default=0)
    like_version = models.PositiveBigIntegerField(default=0)
    # Why staff have hidden it; empty if it is public.
    hidden_reason = models.CharField(max_length=REASON_MAX, default="", db_default="")
    # Members can neither comment on a locked article nor edit it and its comments.
    locked = models.BooleanField(default=False, db_default=False)
    pinned = models.BooleanField(default=False, db_default=False)
    moderation_version = models.PositiveBigIntegerField(default=0, db_default=0)

    class Meta:
        db_table = "article"
        indexes = [  # noqa: RUF012 - Django's own shape
            models.Index(fields=["board", "-id"], name="article_board"),
            models.Index(fields=["writer_id", "-id"], name="article_writer"),
            models.Index(fields=["board", "-id"], condition=models.Q(pinned=True), name="article_pinned"),
        ]


class Like(models.Model):
    """Who likes what, once."""

    # The unique constraint's index begins with the article.
    article = models.ForeignKey(Article, on_delete=models.CASCADE, related_name="likes", db_index=False)
    user_id = models.BigIntegerField()
    created_at = models.DateTimeField()

    class Meta:
        db_table = "article_like"
        constraints = [models.UniqueConstraint(fields=["article", "user_id"], name="one_like_each")]  # noqa: RUF012
        indexes = [models.Index(fields=["user_id", "-article"], name="like_user")]  # noqa: RUF012


class Tombstone(models.Model):
    """What stays of a deleted article, so that its deletion can be published again: no text, and no writer."""

    id = models.BigIntegerField(primary_key=True)
    board_id = models.BigIntegerField()
    created_at = models.DateTimeField()
    version = models.PositiveBigIntegerField()

    class Meta:
        db_table = "article_tombstone"
