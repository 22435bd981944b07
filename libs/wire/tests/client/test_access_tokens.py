"""Tests of when `AccessTokens` renews its token, on clocks that the tests move."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from tinykraft_wire.client import access_tokens
from tinykraft_wire.client.access_tokens import AccessTokens


@pytest.mark.parametrize(("monotonic_s", "wall_s"), [(4000, 4000), (0, 4000), (4000, -4000)], ids=["awake", "asleep", "set back"])
def test_token_expires_by_either_clock(monkeypatch: pytest.MonkeyPatch, monotonic_s: int, wall_s: int) -> None:
    clocks = SimpleNamespace(monotonic=Mock(return_value=50), time=Mock(return_value=1_700_000_000))
    monkeypatch.setattr(access_tokens, "time", clocks)
    documents = [b'{"access_token": "%s", "expires_in": 3600}' % token for token in (b"first", b"second")]
    monkeypatch.setattr(access_tokens, "read_url", Mock(side_effect=documents))
    tokens = AccessTokens("https://issuer.example/token", "client", "secret")
    tokens.refresh()
    assert (tokens.current(), tokens.is_due) == ("first", False)
    clocks.monotonic.return_value += monotonic_s
    clocks.time.return_value += wall_s
    assert (tokens.current(), tokens.is_due) == (None, True)
    tokens.refresh()
    assert (tokens.current(), tokens.is_due) == ("second", False)
