"""A Django project with an outbox and a relay of default settings, driven by the commands that relay_workload.py describes."""

import gc
import json
import sys
import threading

import django
from django.conf import settings
from django.core.management import call_command


class RelayThread:
    """Runs a new relay, as a worker does."""

    def __init__(self) -> None:
        from servicekit.outbox.sending.relay import Relay

        self._stop = threading.Event()
        self._thread = threading.Thread(target=Relay().run, args=[self._stop], daemon=True)
        self._thread.start()

    def stop(self) -> None:
        self.check()
        self._stop.set()
        self._thread.join()

    def check(self) -> None:
        assert self._thread.is_alive(), "the relay has ended by itself"


def set_up(database: str, bootstrap_servers: str) -> None:
    settings.configure(
        INSTALLED_APPS=["servicekit", "servicekit.outbox"],
        DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": database, "OPTIONS": {"timeout": 60}}},
        KAFKA_BOOTSTRAP_SERVERS=bootstrap_servers,
        SERVICE="shop",
    )
    django.setup()
    call_command("migrate", verbosity=0)


def publish_events(topic: str, events: list[tuple[int, str, int]]) -> None:
    from servicekit.outbox import NewEvent, publish, unit_of_work

    with unit_of_work():
        for number, key, size in events:
            publish(NewEvent("order.placed", key, {"number": number, "padding": "x" * size}, topic=topic))


def print_unsent() -> None:
    from servicekit.outbox.models import OutboxEvent

    for value in OutboxEvent.objects.filter(sent_at__isnull=True).values_list("value", flat=True):
        print(json.loads(bytes(value))["data"]["number"])
    print("done", flush=True)


def main() -> None:
    relay = RelayThread()
    for line in sys.stdin:
        match line.split(maxsplit=2):
            case ["relay"]:
                relay.stop()
                gc.collect()  # The old relay's producers must go, as they would with their process.
                relay = RelayThread()
            case "publish", topic, events:
                publish_events(topic, json.loads(events))
                print("done", flush=True)
            case ["unsent"]:
                relay.check()
                print_unsent()
            case _:
                raise ValueError(f"no such command: {line}")


if __name__ == "__main__":
    set_up(*sys.argv[1:])
    main()
