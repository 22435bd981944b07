"""The database model of uploaded pictures and attachments. It does not store which posts use one; `uses.py` finds that out."""

from django.conf import settings
from django.db import models

from board_web.shared.markup.picture_addresses import ID_LENGTH, Address

DIRECTORY = "pictures"
NAME_MAX = 255
# A smaller file counts as this many bytes, so that the quota also limits the number of rows and files.
COUNTED_BYTES_MIN = 20_000


def file_name(owner_id: int, path: str) -> str:
    """Return the storage name for a URL path. Each owner has a directory, so an account's files can be erased without rows."""
    return f"{DIRECTORY}/{owner_id}/{path.rpartition('/')[2]}"


class _WithoutThumbnails(models.Manager["Picture"]):
    def get_queryset(self) -> "models.QuerySet[Picture]":
        return super().get_queryset().defer("thumbnail")


class Picture(models.Model):
    """A picture, or an attachment (ADR 0059). Its files are stored before the row, and deleted after it."""

    id = models.CharField(primary_key=True, max_length=ID_LENGTH)
    owner = models.ForeignKey(settings.AUTH_USER_MODEL, models.CASCADE, related_name="+")
    width = models.PositiveIntegerField()
    height = models.PositiveIntegerField()
    ending = models.CharField(max_length=4)  # The file extension.
    # Only an attachment has a name. Its width and height are 0.
    name = models.CharField(max_length=NAME_MAX, default="", db_default="")
    stored_bytes = models.PositiveIntegerField()  # The size of the full and the scaled-down file together.
    created_at = models.DateTimeField()
    # When it was last found in a post or comment of its owner. None if it has never been posted, and so may be in a draft.
    seen_at = models.DateTimeField(null=True)
    # A small WebP file for lists, made on demand. As a column it is deleted with the row (ADR 0122).
    thumbnail = models.BinaryField(default=b"", db_default=b"")

    objects = _WithoutThumbnails()

    class Meta:
        db_table = "picture"

    def __str__(self) -> str:
        return self.address.path

    @property
    def address(self) -> Address:
        return Address(self.id, (self.width, self.height), self.ending)  # Builds the picture's URL paths.

    def file_name(self, path: str) -> str:
        """Return the storage name of the version that is served at this path."""
        return file_name(self.owner_id, path)
