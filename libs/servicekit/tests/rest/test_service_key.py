"""The key with which services read from each other: rotated by deleting it, and kept through an outage of Valkey.

The key is a shared secret in Valkey, which the first process that needs it creates. Each process caches it for two seconds, and
reads it again at once when a request has another key. `headers()` is for the caller, and `is_valid` for the called service.
"""

from collections.abc import Iterator
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from redis import exceptions
from servicekit.rest import service_key
from servicekit.runtime import circuit_breaker


class Valkey:
    """A fake Valkey that runs the get-or-create script on one key, and counts the calls. `now` is the fake clock's time."""

    def __init__(self) -> None:
        self.key: str | None = None
        self.now, self.calls, self.is_down = 0.0, 0, False

    def eval(self, script: str, count: int, name: str, proposed: str) -> str:
        assert (script, count, name) == (service_key.GET_OR_CREATE, 1, "servicekit:service-key")
        self.calls += 1
        if self.is_down:
            raise exceptions.ConnectionError
        self.key = self.key or proposed
        return self.key


@pytest.fixture
def valkey(monkeypatch: pytest.MonkeyPatch) -> Iterator[Valkey]:
    made = Valkey()
    monkeypatch.setattr(service_key, "client_for", Mock(return_value=made))
    for module in (service_key, circuit_breaker):
        monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=lambda: made.now))
    service_key._stored.cache_clear()
    yield made
    service_key._stored.cache_clear()


def test_the_first_process_creates_a_long_key_and_only_that_is_valid(valkey: Valkey) -> None:
    assert service_key.headers() == {"X-Service-Key": valkey.key}
    assert len(valkey.key) >= 32
    # The last one is not ASCII.
    assert [service_key.is_valid(sent) for sent in (valkey.key, valkey.key[:-1], "", "열쇠")] == [True, False, False, False]


def test_a_new_key_is_valid_at_once_and_the_old_one_for_at_most_two_seconds(valkey: Valkey) -> None:
    valkey.key = "old"
    assert service_key.is_valid("old")
    valkey.key, valkey.now = "new", 1.9
    assert (service_key.is_valid("old"), valkey.calls) == (True, 1)
    valkey.now = 2.0
    assert not service_key.is_valid("old")
    valkey.key = "newest"
    assert service_key.is_valid("newest")


def test_outage_keeps_the_last_key_and_opens_the_circuit_breaker_for_two_seconds(valkey: Valkey) -> None:
    key = service_key.headers()[service_key.HEADER]
    valkey.is_down = True
    for valkey.now, calls in ((10.0, 2), (11.9, 2), (12.0, 3)):
        assert (service_key.is_valid(key), valkey.calls) == (True, calls)


def test_a_process_that_has_never_reached_valkey_accepts_nothing(valkey: Valkey) -> None:
    valkey.is_down = True
    # AS_SERVICE is a placeholder that the HTTP client replaces by the key.
    assert not any(map(service_key.is_valid, ("", "None", service_key.AS_SERVICE)))
