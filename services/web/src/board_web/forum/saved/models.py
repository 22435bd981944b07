"""The database model of saved posts (bookmarks). It refers to a post by id, and holds no copy of its title or text."""

from django.db import models

from board_web.accounts.models import User


class SavedPost(models.Model):
    # The unique constraint's index begins with the user.
    user = models.ForeignKey(User, on_delete=models.CASCADE, related_name="+", db_index=False)
    article_id = models.BigIntegerField()
    created_at = models.DateTimeField()

    class Meta:
        db_table = "saved_post"
        constraints = (models.UniqueConstraint(fields=("user", "article_id"), name="saved_once"),)
