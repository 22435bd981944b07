"""Rate limits on posting, with a fake clock: whom they apply to, when they end, and which requests count.

A limit such as `posts=2/1h` allows two posts (articles) in an hour. `new-posts` applies during an account's first day, and is by
default 6 in ten minutes and 15 in a day. A user id contains its creation time, so `next_id()` is a new account, and 7 an old one.
`client_of(id)` has a token without limits, like an operator's.
"""

import time
from datetime import timedelta
from typing import Any

import pytest
from article.models import Article
from at_once import at_once
from board_rules.posting import limits, rates
from django.test import Client
from service_suite import client_of, private_key
from servicekit.ids.generator import next_id
from servicekit.rest.identity import Caller, sign

HOUR = 3600


class Clock:
    def __init__(self) -> None:
        self.now = time.time()


@pytest.fixture
def clock(database: Any, monkeypatch: pytest.MonkeyPatch) -> Clock:
    found = Clock()
    monkeypatch.setattr(limits, "time", lambda: found.now)
    return found


def member(user_id: int, *, is_staff: bool = False) -> Client:
    """Return a client with a rate-limited token, as the web service signs it after a login."""
    token = sign(Caller(user_id, "sora", is_staff, is_limited=True), private_key(), timedelta(hours=1))
    return Client(headers={"Authorization": f"Bearer {token}"})


def post(client: Client, board_id: str = "1", **headers: str) -> Any:
    body = {"board_id": board_id, "title": "t", "content": "c"}
    return client.post("/v1/articles", body, content_type="application/json", headers=headers)


def accepted(client: Client, tries: int) -> int:
    """Try to post this many times, and return how many posts were accepted."""
    return [post(client).status_code for _ in range(tries)].count(201)


def test_new_account_gets_a_429_beyond_its_short_and_daily_limits(clock: Clock) -> None:
    spammer = member(next_id())
    assert accepted(spammer, 7) == 6
    clock.now += 100.5
    refusal = post(spammer)
    assert (refusal.status_code, refusal["Retry-After"], refusal["Content-Type"]) == (429, "500", "application/problem+json")
    assert refusal.json()["code"] == "posting_limit"
    clock.now += 500
    assert accepted(spammer, 7) == 6
    clock.now += HOUR
    assert accepted(spammer, 4) == 3  # These complete the 15 of the day.
    assert accepted(member(next_id()), 1) == 1


def test_the_wait_ends_when_the_account_is_no_longer_new(clock: Clock, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(rates.VARIABLE, "new-posts=1/d posts=3/d")
    sora = member(next_id())
    clock.now += 23 * HOUR
    assert accepted(sora, 1) == 1
    wait = int(post(sora)["Retry-After"])
    assert HOUR <= wait < 1.1 * HOUR
    clock.now += wait
    assert accepted(sora, 3) == 2


def test_repeated_and_rejected_requests_do_not_count_and_deleting_frees_no_quota(
    clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(rates.VARIABLE, "posts=2/1h")
    sora, key = member(7), {"Idempotency-Key": "once"}
    assert [post(sora, board).status_code for board in ("999", "x")] == [409, 400]
    first = post(sora, **key).json()
    assert post(sora, **key).json() == first and accepted(sora, 2) == 1
    assert post(sora, **key).json() == first, "a repeated request must succeed even at the limit"
    assert sora.delete(f"/v1/articles/{first['id']}").status_code == 204
    assert (post(sora).status_code, post(sora, **key).status_code) == (429, 409)


@pytest.mark.usefixtures("clock")
def test_concurrent_requests_cannot_exceed_the_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(rates.VARIABLE, "posts=2/1h")
    at_once([lambda: post(member(7))] * 6)
    assert Article.objects.count() == 2


@pytest.mark.usefixtures("clock")
def test_limits_do_not_apply_to_staff_or_operator_tokens_or_when_turned_off(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv(rates.VARIABLE, "posts=1/1h")
    assert [accepted(client, 2) for client in (member(7, is_staff=True), client_of(8), member(9))] == [2, 2, 1]
    monkeypatch.setenv(rates.VARIABLE, "Off")
    assert accepted(member(9), 2) == 2


def test_environment_variable_overrides_only_the_limits_that_it_names(monkeypatch: pytest.MonkeyPatch) -> None:
    usual = rates.configured()
    monkeypatch.setenv(rates.VARIABLE, " New-Posts = 3/h, 10/1d; comments=off ")
    assert rates.configured() == usual | {"new-posts": [rates.Rate(3, HOUR), rates.Rate(10, 24 * HOUR)], "comments": []}


@pytest.mark.parametrize("value", ["5", "post=5/1h", "posts=", "posts=0/1h", "posts=5/2d", "posts=5/1h,x", "off posts=5/1h"])
def test_invalid_environment_variable_exits_with_a_message_that_names_it(
    value: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv(rates.VARIABLE, value)
    with pytest.raises(SystemExit):
        rates.configured()
    assert capsys.readouterr().err.startswith(f"BOARD_POSTING_LIMITS={value!r} is not allowed: off, or")
