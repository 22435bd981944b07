"""Tests of the accounts REST API: sign-up, login, their rate limits, and the event that a sign-up publishes.

`POST /v1/accounts` signs up, and `POST /v1/tokens` logs in.
"""

import json
from concurrent.futures import ThreadPoolExecutor
from importlib import import_module
from types import SimpleNamespace
from typing import Any

import pytest
from board_web.accounts.models import User
from board_web.accounts.services import account_create
from django.apps import apps
from django.db import connection
from django.test import Client
from servicekit.envelope import decode
from servicekit.outbox.models import OutboxEvent
from servicekit.rest.identity import public_key, verify

PASSWORD = "outbox before broker"
pytestmark = pytest.mark.usefixtures("database")


def post(path: str, address: str = "127.0.0.1", **body: Any) -> Any:
    return Client(REMOTE_ADDR=address).post(path, json.dumps(body), content_type="application/json")


def problems(answer: Any) -> dict[str, str]:
    """Return the error code of each field in a problem document."""
    assert answer["Content-Type"] == "application/problem+json"
    return {error["field"]: error["code"] for error in answer.json()["errors"]}


def test_sign_up_returns_a_token_and_publishes_user_created() -> None:
    answer = post("/v1/accounts", name="소나무", password=PASSWORD)
    body = answer.json()
    assert answer.status_code == 201 and body.keys() == {"id", "name", "token", "expires_at"}
    caller = verify(body["token"], public_key())
    assert (str(caller.id), caller.name, caller.is_staff) == (body["id"], "소나무", False)
    row = OutboxEvent.objects.get()
    event = decode(bytes(row.value))
    assert (row.topic, row.key, event.type) == ("user-topic", body["id"], "user.created")
    assert event.data["user_id"] == body["id"] and event.data["name"] == "소나무" and event.data["version"] == 1


def test_log_in_gives_a_token() -> None:
    account = post("/v1/accounts", name="minji", password=PASSWORD).json()
    answer = post("/v1/tokens", name="MINJI", password=PASSWORD)
    assert answer.status_code == 201 and answer.json()["id"] == account["id"]


@pytest.mark.parametrize("name", ["Minji", "ｍｉｎｊｉ"])
def test_name_that_is_taken_is_rejected(name: str) -> None:
    post("/v1/accounts", name="minji", password=PASSWORD)
    answer = post("/v1/accounts", name=name, password=PASSWORD)
    assert answer.status_code == 409 and problems(answer) == {"name": "name_taken"}
    assert OutboxEvent.objects.count() == 1


@pytest.mark.ci
@pytest.mark.parametrize("name", ["admin", "Admin7", "board-staff", "운영자"])  # The last means "operator".
def test_reserved_staff_names_are_rejected(name: str) -> None:
    answer = post("/v1/accounts", name=name, password=PASSWORD)
    assert answer.status_code == 403 and problems(answer) == {"name": "name_reserved"}


@pytest.mark.parametrize(("password", "code"), [("password", "password_too_common"), ("minji-park", "password_too_similar")])
def test_a_password_that_is_easily_guessed_is_not_allowed(password: str, code: str) -> None:
    answer = post("/v1/accounts", name="minji-park", password=password)
    assert answer.status_code == 403 and problems(answer) == {"password": code}


@pytest.mark.ci
@pytest.mark.parametrize(
    ("body", "error_codes"),
    [
        ({}, {"name": "required", "password": "required"}),
        ({"name": "minji", "password": "short"}, {"password": "min_length"}),
        ({"name": "minji", "password": 12345678901}, {"password": "invalid"}),
        ({"name": "a/b", "password": PASSWORD}, {"name": "name_letters"}),
    ],
)
def test_bad_input_names_its_field(body: dict[str, str], error_codes: dict[str, str]) -> None:
    answer = post("/v1/accounts", **body)
    assert answer.status_code == 400 and problems(answer) == error_codes


def test_wrong_password_and_unknown_name_get_the_same_response() -> None:
    post("/v1/accounts", name="minji", password=PASSWORD)
    wrong, unknown = post("/v1/tokens", name="minji", password="x"), post("/v1/tokens", name="nobody", password="x")
    assert wrong.status_code == unknown.status_code == 401
    assert wrong.json() == unknown.json() and wrong["WWW-Authenticate"] == "Bearer"


@pytest.fixture
def limits(monkeypatch: pytest.MonkeyPatch) -> Any:
    """Lower the limits on failed logins and on sign-ups, and return their module."""
    from board_web.accounts import limits

    monkeypatch.setattr(limits, "PER_NAME_AND_NETWORK", 3)
    monkeypatch.setattr(limits, "PER_NAME", 5)
    monkeypatch.setattr(limits, "PER_NETWORK", 5)
    monkeypatch.setattr(limits, "SIGN_UPS_PER_NETWORK", 2)
    return limits


def test_failed_logins_are_rate_limited_by_name(limits: Any) -> None:
    post("/v1/accounts", name="minji", password=PASSWORD)
    assert [post("/v1/tokens", name=name, password="x").status_code for name in ("minji", "Minji", "MINJI")] == [401] * 3
    answer = post("/v1/tokens", name="minji", password=PASSWORD)
    assert answer.status_code == 429 and 0 < int(answer["Retry-After"]) <= 300
    assert post("/v1/tokens", name="jun_h", password="x").status_code == 401


def test_failed_logins_are_rate_limited_by_address(limits: Any) -> None:
    codes = [post("/v1/tokens", name=f"name{number}", password="x").status_code for number in range(6)]
    assert codes == [401] * 5 + [429]


def test_failed_logins_from_one_network_do_not_lock_out_another(limits: Any) -> None:
    """The fixture allows three failures for a name from one network, and five for a name from all networks together."""
    post("/v1/accounts", name="minji", password=PASSWORD)
    statuses = [post("/v1/tokens", "192.0.2.1", name="minji", password="x").status_code for _ in range(5)]
    assert statuses == [401, 401, 401, 429, 429]
    assert post("/v1/tokens", "192.0.2.2", name="minji", password=PASSWORD).status_code == 201
    # Three failures are counted so far. Two more, each from a new network, reach the name's total of five.
    networks = [f"2001:db8:{number}::1" for number in range(3)]
    assert [post("/v1/tokens", network, name="minji", password="x").status_code for network in networks] == [401, 401, 429]


def test_sign_ups_are_rate_limited_by_network(limits: Any) -> None:
    """Sign-ups from the machine itself, as by a test or an example, are not limited."""
    answers = [post("/v1/accounts", "192.0.2.1", name=f"name{number}", password=PASSWORD) for number in range(3)]
    assert [answer.status_code for answer in answers] == [201, 201, 429] and int(answers[2]["Retry-After"]) > 0
    assert {post("/v1/accounts", name=f"own{number}", password=PASSWORD).status_code for number in range(3)} == {201}


@pytest.mark.full
def test_concurrent_logins_all_succeed() -> None:
    account_create(name="minji", password=PASSWORD)

    def log_in(_: int) -> int:
        try:
            return int(post("/v1/tokens", name="minji", password=PASSWORD).status_code)
        finally:
            connection.close()

    with ThreadPoolExecutor(3) as threads:
        assert set(threads.map(log_in, range(45))) == {201}


def test_successful_login_does_not_count_towards_the_rate_limit(limits: Any) -> None:
    post("/v1/accounts", name="minji", password=PASSWORD)
    for _ in range(4):
        assert post("/v1/tokens", name="minji", password="x").status_code == 401
        assert post("/v1/tokens", name="minji", password=PASSWORD).status_code == 201


def test_login_rate_limit_expires_after_its_window(limits: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    for _ in range(3):
        post("/v1/tokens", name="minji", password="x")
    later = limits.now() + limits.LOG_IN_WINDOW
    monkeypatch.setattr(limits, "now", lambda: later)
    assert post("/v1/tokens", name="minji", password="x").status_code == 401


@pytest.mark.full
@pytest.mark.parametrize(
    # The second "ape" is Cyrillic.
    ("first", "second"),
    [("olga", "oIga"), ("Olga", "O1ga"), ("bo0", "boO"), ("ape", "аре"), ("vvin", "win")],
)
def test_a_name_that_looks_like_another_is_refused(first: str, second: str) -> None:
    post("/v1/accounts", name=first, password=PASSWORD)
    answer = post("/v1/accounts", name=second, password=PASSWORD)
    assert answer.status_code == 409 and problems(answer) == {"name": "name_similar"}


def test_existing_accounts_with_similar_names_keep_working() -> None:
    """A name's `skeleton` is a unique key that look-alike names share. Its migration must cope with such names that exist."""
    older, newer = account_create(name="olga", password=PASSWORD), account_create(name="other", password=PASSWORD)
    User.objects.filter(id=newer.id).update(name="oIga", folded_name="oiga")
    User.objects.update(skeleton=None)
    # Run the migration's data step, which computes the skeletons of all accounts.
    import_module("board_web.accounts.migrations.0003_skeleton").fill(apps, SimpleNamespace(connection=connection))
    account_ids = [post("/v1/tokens", name=name, password=PASSWORD).json()["id"] for name in ("olga", "oIga")]
    assert account_ids == [str(older.id), str(newer.id)]
    assert problems(post("/v1/accounts", name="o1ga", password=PASSWORD)) == {"name": "name_similar"}
