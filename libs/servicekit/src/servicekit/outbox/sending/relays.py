"""Runs a relay (a loop that sends an outbox to Kafka) for each secondary database, in threads, so an outage delays no other."""

import threading
from collections.abc import Callable, Mapping

from servicekit.outbox import databases
from servicekit.outbox.sending.relay import Relay


class OtherRelays:
    """The relays of all databases but the main one, as one worker component. /readyz shows its `problem` and `warning`."""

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
        """Run all relays until `stop` is set. If one raises an exception, stop the worker and raise it again."""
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
    """Create the component for the worker, or return None if only one database has an outbox."""
    others = databases.aliases()[1:]
    return OtherRelays({alias: Relay(using=alias) for alias in others}) if others else None
