"""The relays of a project that has an outbox in several databases: one for each, in a thread of its own.

So an outage of one database stops no other's events. The main database's relay is a component of the worker by itself.
"""

import threading
from collections.abc import Callable, Mapping

from servicekit.outbox import databases
from servicekit.outbox.relay import Relay


class OtherRelays:
    """The relays of all databases but the main one, by alias, as one component of the worker."""

    name = "other relays"

    def __init__(self, relays: Mapping[str, Relay]) -> None:
        self._relays = relays

    def problem(self) -> str | None:
        return self._describe(Relay.problem)

    def warning(self) -> str | None:
        return self._describe(Relay.warning)

    def _describe(self, ask: Callable[[Relay], str | None]) -> str | None:
        return "; ".join(f"database {alias}: {text}" for alias, relay in self._relays.items() if (text := ask(relay))) or None

    def run(self, stop: threading.Event) -> None:
        """A relay that fails ends the worker, as any component does."""
        failures: list[Exception] = []

        def work(relay: Relay) -> None:
            try:
                relay.run(stop)
            except Exception as error:  # noqa: BLE001 - raised again below
                failures.append(error)
                stop.set()

        threads = [
            threading.Thread(target=work, args=(relay,), name=f"relay {alias}", daemon=True)
            for alias, relay in self._relays.items()
        ]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        if failures:
            raise failures[0]


def make_other_relays() -> OtherRelays | None:
    """For the worker; None with one database. ImproperlyConfigured."""
    others = databases.aliases()[1:]
    return OtherRelays({alias: Relay(using=alias) for alias in others}) if others else None
