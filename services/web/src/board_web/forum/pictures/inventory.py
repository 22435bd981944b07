"""Finds the pictures whose database row exists but whose file is missing, for the commands `board verify` and `board backup`."""

from django.core.files.storage import Storage
from django.db import connection

from board_web.forum.pictures.models import Picture
from board_web.shared.uploads import names, operations


def required() -> dict[str, str]:
    """Map the storage name of every file that a row needs (the full and the scaled-down version) to the id of its picture."""
    # A backup before an upgrade reads the database of an earlier release, which may lack the table or later columns.
    if Picture._meta.db_table not in connection.introspection.table_names():
        return {}
    pictures = Picture.objects.only("owner_id", "width", "height", "ending").iterator()
    return {
        picture.file_name(path): picture.id for picture in pictures for path in (picture.address.path, picture.address.page_path)
    }


def missing(storage: Storage) -> dict[str, str]:
    """Return the part of `required` that the storage lacks. Raises OSError if the storage fails."""
    # Files are stored before their row and deleted after it. So, despite concurrent uploads and deletions, a file is truly
    # missing if its row exists both before and after the listing.
    absent = required().keys() - set(operations.walk(storage, names.BACKED_UP))
    return {name: picture_id for name, picture_id in required().items() if name in absent} if absent else {}
