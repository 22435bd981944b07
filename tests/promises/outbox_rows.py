"""The part of the stored story that needs format 20: outbox rows with headers, with a bare payload, and of a tombstone.

`write_data` tells it to a release, and `test_data` checks that today's code makes the same records of them. The board itself
publishes no such events, so the rows count as sent. They are dated a century ahead, so that they are never pruned or purged.
"""

from promises.stored import Services

WRITE = """
from datetime import timedelta
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.publishing import NewEvent, now, publish, unit_of_work
with unit_of_work():
    publish(NewEvent("order.placed", 7, {"item": "차"}, "orders", headers={"tenant": "가게", "signature": bytes([0, 255])}))
    publish(NewEvent("order.placed", 7, {"item": "차"}, "orders", aggregate=("order", 2), bare=True))
    publish(NewEvent("order.placed", 7, bytes([0, 255]), "orders", headers={"content-type": "application/avro"}, bare=True))
    publish(NewEvent("order.deleted", "x" * 65, None, "orders", tombstone=True))
    later = now() + timedelta(days=36500)
    assert OutboxEvent.objects.filter(topic="orders").update(created_at=later, sent_at=later) == 4
"""
READ = """
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.records import record_of
for row in OutboxEvent.objects.filter(topic="orders").order_by("id"):
    record = record_of(row)
    print(ascii((record.key, record.value, sorted(record.headers.items()))))
"""


def tell_story(services: Services) -> list[str]:
    services.manage("web", "shell", "--no-imports", "--command", WRITE)
    return observe(services)


def observe(services: Services) -> list[str]:
    """The key, value and headers of each row's record."""
    return services.manage("web", "shell", "--no-imports", "--command", READ).splitlines()
