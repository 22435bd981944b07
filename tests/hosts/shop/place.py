"""Places orders and sends tasks, and prints each once it is confirmed. Usage: place PREFIX COUNT SEED"""

import sys
import time
from random import Random

import django

django.setup()

from hosts.shop.celery import note  # noqa: E402
from hosts.shop.models import Order  # noqa: E402
from servicekit.outbox import NewEvent, enqueue, publish, unit_of_work  # noqa: E402

COUNTDOWN_SECONDS_MAX = 6
PAUSE_SECONDS_MAX = 0.05


def place(name: str, countdown: float) -> None:
    with unit_of_work():
        order = Order.objects.create(name=name)
        publish(NewEvent("order.placed", order.id, {"name": name}, topic="orders"))
        enqueue(note, f"{name}/enqueued")
    print("order", name, flush=True)
    note.delay(f"{name}/at-once")
    print("task", f"{name}/at-once", flush=True)
    note.apply_async([f"{name}/delayed"], countdown=countdown)
    print("task", f"{name}/delayed", flush=True)


if __name__ == "__main__":
    prefix, count, seed = sys.argv[1:]
    random = Random(seed)
    for number in range(int(count)):
        place(f"{prefix}-{number}", random.uniform(0, COUNTDOWN_SECONDS_MAX))
        time.sleep(random.uniform(0, PAUSE_SECONDS_MAX))
