"""The database model that records how far a member has read each thread of comments."""

from django.db import models

from board_web.accounts.models import User


class Visit(models.Model):
    """A member's last visit to a post's comments. Pages compare it with the present comments to mark the new ones."""

    user = models.ForeignKey(User, on_delete=models.CASCADE, db_index=False, related_name="+")
    article_id = models.BigIntegerField()
    comment_count = models.PositiveBigIntegerField()
    # The comments up to this time count as seen. It has the services' format, which sorts chronologically as text.
    until = models.CharField(max_length=24)
    # The later comments that were seen too, separated by spaces. There are some only while others are unseen on another page.
    later_ids = models.TextField(default="", db_default="")
    noted_at = models.DateTimeField(db_index=True)  # When the row was last written; old rows are pruned.

    class Meta:
        db_table = "visit"
        constraints = (models.UniqueConstraint(fields=("user", "article_id"), name="visit_once"),)
