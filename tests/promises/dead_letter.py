"""The part of the stored story that needs format 26: a dead letter in the inbox's table, which belongs to a stored group.

`write_data` tells it to a release, and `test_data` checks that today's code makes the same record of it. Only the row is written,
because every consumer would fail on such a record in the log. It is dated a century ahead, so that no purge erases it.
"""

from promises.stored import Services

WRITE = """
from datetime import timedelta
from django.utils import timezone
from servicekit.consuming.dead_letters import Failure
from servicekit.consuming.records import Record
from servicekit.inbox import letter_rows, models
record = Record("article-topic", bytes([0, 255]), "차".encode(), {"signature": bytes([0, 255]), "empty": None}, 2, 2**40, 7)
failure = Failure("the effect failed: 품절", "article.created", "on_article", "KeyError", "Traceback")
letter_rows.store(models.ConsumerGroup.objects.get().id, record, failure, failed_at=timezone.now() + timedelta(days=36500))
"""
# A replay finds the letter that it closes by the group and the digest.
READ = """
from servicekit.inbox import handling, letter_rows
letter = letter_rows.open_letters().get()
record = letter_rows.record_of(letter)
assert [letter.group.name] == handling.declared_groups() and letter.digest == letter_rows.digest_of(record)
print(ascii((letter.place, record.timestamp_ms, record.key, record.value, sorted(record.headers.items()))))
print(ascii((letter.type, letter.handler, letter.cause, letter.reason, letter.traceback, str(letter.group.token))))
"""


def tell_story(services: Services) -> list[str]:
    services.manage("notification", "shell", "--no-imports", "--command", WRITE)
    return observe(services)


def observe(services: Services) -> list[str]:
    """The letter's record, and then its failure and its group's token."""
    return services.manage("notification", "shell", "--no-imports", "--command", READ).splitlines()
