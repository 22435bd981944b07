"""Database model for members whose list of blocked users has changed, and has not been sent to the notification service yet."""

from django.db import models

from board_web.accounts.models import User


class ChangedBlocks(models.Model):
    """Marks that this member has blocked or unblocked somebody. Each change adds a row."""

    user = models.ForeignKey(User, on_delete=models.CASCADE, related_name="+")

    class Meta:
        db_table = "changed_blocks"

    @classmethod
    def mark(cls, user: User) -> None:
        """Replace the member's row. It gets a new id, so that sending an earlier list does not clear this change."""
        cls.objects.filter(user=user).delete()
        cls.objects.create(user=user)
