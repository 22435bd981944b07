"""The list of revoked tokens as one process knows it, while Valkey changes, fails or goes back in time.

A token carries its account's generation, a number that grows whenever the account's tokens are revoked. The list in Valkey maps
user ids to their lowest valid generation: `{"7": 2}`. `is_revoked(user_id, generation, issued_at)` checks a token, and
`is_in_doubt` says that the last read found no usable list. `announce` writes the list, and `follow` starts a thread that keeps
reading it. The fake clock stands at 1000 s.
"""

from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import MagicMock, Mock, call

import pytest
from peers.valkey import valkey as real_valkey
from redis import exceptions
from servicekit.rest import revocations
from servicekit.rest.revocations import Revocations

KEY, WEEK_SECONDS = "board_web:revoked-tokens", 7 * 86_400


@pytest.fixture
def valkey(monkeypatch: pytest.MonkeyPatch) -> MagicMock:
    client = MagicMock()
    monkeypatch.setattr(revocations, "_client", lambda url: client)
    return client


@pytest.fixture(autouse=True)
def clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    made = SimpleNamespace(time=Mock(return_value=1000.0), sleep=Mock())
    monkeypatch.setattr(revocations, "time", made)
    return made


def read(known: Revocations, valkey: MagicMock, *values: object) -> Revocations:
    """Refresh the list once for each value, which Valkey returns or raises, and return `known`."""
    valkey.eval.side_effect = values
    for _ in values:
        known.refresh()
    assert KEY in valkey.eval.call_args.args
    return known


def test_only_generations_below_the_listed_one_are_revoked(valkey: MagicMock) -> None:
    known = Revocations()
    assert not known.is_in_doubt
    read(known, valkey, b'{"7": 2}')
    assert [known.is_revoked(7, generation, 5000) for generation in (1, 2, 3)] == [True, False, False]
    assert (known.is_revoked(8, 0), known.is_in_doubt) == (False, False)


@pytest.mark.parametrize("value", [None, exceptions.ConnectionError("away"), b"{", b"[]", b'{"7": null}'], ids=repr)
def test_last_list_stays_in_force_while_valkey_has_no_usable_one(valkey: MagicMock, value: object) -> None:
    known = read(Revocations(), valkey, b'{"7": 2}', value)
    assert (known.is_revoked(7, 1, 5000), known.is_in_doubt) == (True, True)
    assert not read(known, valkey, b"{}").is_in_doubt


def test_each_outage_is_logged_once(valkey: MagicMock, caplog: pytest.LogCaptureFixture) -> None:
    read(
        Revocations(),
        valkey,
        exceptions.ConnectionError("first"),
        exceptions.ConnectionError("still"),
        b"{}",
        exceptions.ConnectionError("second"),
    )
    line = "failed to read the revoked tokens, the last list stays in force: "
    assert caplog.messages == [f"{line}first", f"{line}second"]


@pytest.mark.parametrize("older", [b"{}", b'{"7": 1}'])
def test_an_older_list_frees_only_tokens_that_were_signed_after_it(
    valkey: MagicMock, clock: SimpleNamespace, older: bytes
) -> None:
    """After Valkey was restored from a backup, the process remembers the lost revocation for a week, a token's longest life."""
    known = read(Revocations(), valkey, b'{"7": 3}', older, b"{}")
    assert [known.is_revoked(7, *token) for token in ((2, 1000), (2, 1001), (3, 1000))] == [True, False, False]
    for seconds, is_remembered in ((WEEK_SECONDS - 1, True), (WEEK_SECONDS, False)):
        clock.time.return_value = 1000.0 + seconds
        assert read(known, valkey, b"{}").is_revoked(7, 2) == is_remembered


@pytest.mark.ci
def test_a_list_is_written_only_when_it_has_changed(tmp_path: Path, settings: Any) -> None:
    with real_valkey(tmp_path) as server, server.client() as client:
        settings.VALKEY_URL = server.url
        for _ in range(2):
            revocations.announce({8: 1, 7: 2})
        assert client.get(KEY) == '{"7": 2, "8": 1}'
        assert client.info("commandstats")["cmdstat_mset"]["calls"] == 1


@pytest.mark.ci
def test_a_list_from_before_valkeys_start_is_not_believed(tmp_path: Path, settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """A power cut may have taken the last revocations from it, and a new process would accept those tokens."""
    monkeypatch.setattr(revocations.threading, "Thread", Mock())
    with real_valkey(tmp_path) as server:
        settings.VALKEY_URL = server.url
        revocations.announce({7: 1})
        server.kill()
        server.start()
        revocations._client.cache_clear()
        (known := Revocations()).follow()
        assert known.is_in_doubt and not known.can_judge(WEEK_SECONDS)
        revocations.announce({7: 1})
        known.refresh()
        assert not known.is_in_doubt and known.can_judge(WEEK_SECONDS) and known.is_revoked(7, 0)


def test_list_is_read_after_each_message_timeout_and_lost_subscription(
    valkey: MagicMock, clock: SimpleNamespace, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(revocations, "check_subscription", check := Mock())
    monkeypatch.setattr(revocations.threading, "Thread", thread := Mock())
    changes = valkey.pubsub().__enter__()
    valkey.pubsub().__exit__.return_value = False
    # A message, a timeout, a lost subscription, and then an exception that ends the thread's endless loop.
    changes.get_message.side_effect = ["subscribed", None, exceptions.ConnectionError(), SystemExit()]
    valkey.eval.side_effect = [b'{"7": 1}', b"{}", exceptions.ConnectionError(), b'{"7": 5}']
    known = Revocations()
    known.follow()
    assert (known.is_revoked(7, 0), thread.call_args.kwargs["daemon"], thread.return_value.start.call_count) == (True, True, 1)
    with pytest.raises(SystemExit):
        thread.call_args.kwargs["target"]()  # Run the thread's loop here.
    # The wait is 3 s instead of 6 s after a failed read of the list.
    assert [made.kwargs["timeout"] for made in changes.get_message.call_args_list] == [6, 6, 3, 6]
    assert (changes.subscribe.call_args_list, check.call_args_list) == ([call(KEY)] * 2, [call(changes)])
    assert (known.is_revoked(7, 4), clock.sleep.call_args_list) == (True, [call(3)])
