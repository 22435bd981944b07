"""What imports remember. Addresses, message ids and subjects are stored only as digests."""

import hashlib

from django.db import models

NAME_MAX = 60


def digest(*parts: object) -> str:
    return hashlib.sha256(ascii(parts).encode()).hexdigest()[:32]


class Author(models.Model):
    """The writer of imported texts. `user` is a row without a log-in that owns them and their files until they are claimed."""

    user = models.OneToOneField("accounts.User", models.CASCADE, primary_key=True)
    key = models.CharField(max_length=32, unique=True)  # Of `address_key` and the name. Release 1.0.0 stored `address_key` here.
    # Of the address in lower case, or else of the name. It is empty in a row of 1.0.0 that no later import has used.
    address_key = models.CharField(max_length=32, default="", db_default="", db_index=True)
    name = models.CharField(max_length=NAME_MAX)
    member_id = models.BigIntegerField(null=True)  # Who has got the texts. The row outlasts them until their texts are gone.
    due_at = models.DateTimeField(null=True)  # Since when texts wait to be handed over.
    # True from when an import reads a message of this author until an import finishes. The services may lack texts meanwhile.
    is_importing = models.BooleanField(default=False, db_default=False)
    # Staff have taken the texts from a wrong member, so the address proves nothing, and only staff can give them again.
    was_taken_back = models.BooleanField(default=False, db_default=False)


class ErasedAuthor(models.Model):
    """An author whom staff have erased, and whose messages later imports leave out. The keys are like those of `Author`."""

    key = models.CharField(max_length=32, primary_key=True)
    address_key = models.CharField(max_length=32, db_index=True)


class Entry(models.Model):
    """The post or comment that a message has become. It stays when that is deleted."""

    key = models.CharField(max_length=32, unique=True)  # Of the board, and the message's id and time.
    reference = models.CharField(max_length=32, db_index=True)  # Of the board and the message's id, which replies name.
    topic = models.CharField(max_length=32, db_index=True)  # Of the board and the subject without prefixes.
    text_id = models.BigIntegerField(unique=True)
    article_id = models.BigIntegerField()
    state = models.CharField(max_length=12)  # "sending" in the latest import, "interrupted" in an earlier one, or "done".
    importer_version = models.SmallIntegerField(db_default=1)  # An import repairs the texts that an earlier version made.
    replaced_id = models.BigIntegerField(null=True)  # The id that its text had in a wrong thread, before a repair moved it.
