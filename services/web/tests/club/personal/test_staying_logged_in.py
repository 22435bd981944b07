"""Tests of refresh tokens, of the page that lists them, and of the routes for a member's own account."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from threading import Barrier
from typing import Any

import pytest
from board_web.accounts import expiry, limits, refresh_tokens, resetting, second_factor, services, standing
from board_web.accounts.models import Departure, RefreshToken, User
from board_web.club.personal import leaving
from django.db import connection
from django.db.models import F
from django.test import Client
from page_visitor import PASSWORD, Visitor
from servicekit.envelope import decode
from servicekit.outbox.models import OutboxEvent

pytestmark = pytest.mark.usefixtures("database")
NEW_PASSWORD = "another long sentence"
PAGE = "/settings/apps"
Json = dict[str, Any]


@pytest.fixture
def mina(database: Any) -> User:
    return services.account_create(name="mina", password=PASSWORD, is_staff=True)


def post(path: str, **body: Any) -> Any:
    return Client().post(f"/v1/{path}", body, "application/json")


def log_in(name: str = "mina", **fields: Any) -> Json:
    return post("tokens", **{"name": name, "password": PASSWORD, "stay_logged_in": True, **fields}).json()


def refresh(app: Json) -> Any:
    return post("tokens/refresh", refresh_token=app["refresh_token"])


def client_of(app: Json) -> Client:
    return Client(headers={"Authorization": f"Bearer {app['token']}"})


def change(app: Json, what: str, **body: Any) -> Any:
    return client_of(app).put(f"/v1/accounts/me/{what}", {"password": PASSWORD, **body}, "application/json")


def refusal(response: Any) -> tuple[int, str, str]:
    [error] = response.json()["errors"]
    return response.status_code, error["field"], error["code"]


def let_days_pass(days: int) -> None:
    RefreshToken.objects.update(last_used_at=F("last_used_at") - timedelta(days=days))


def test_an_app_stays_logged_in_until_it_logs_out() -> None:
    phone = post("accounts", name="mina", password=PASSWORD, stay_logged_in=True).json()
    tablet = log_in()
    assert "refresh_token" not in log_in(stay_logged_in=False)
    assert phone["refresh_token"][:8] not in str(list(RefreshToken.objects.values()))
    assert client_of(refresh(phone).json()).get("/v1/accounts/me").json()["id"] == phone["id"]
    for _ in range(2):
        assert post("tokens/revoke", refresh_token=phone["refresh_token"]).status_code == 204
    assert refresh(phone).json()["code"] == "refresh_token_invalid"
    assert refresh(tablet).status_code == 201


def change_password(user: User) -> None:
    services.password_change(user, password=PASSWORD, new_password=NEW_PASSWORD, address="127.0.0.1")


def reset_password(user: User) -> None:
    key = resetting.link_for(user).partition("key=")[2]
    resetting.password_reset(key, new_password=NEW_PASSWORD)


def suspend_briefly(user: User) -> None:
    standing.suspend(user, by=None, reason="spam")
    standing.unsuspend(user, by=None)


def add_second_factor(user: User) -> list[str]:
    secret = second_factor.new_secret()
    return second_factor.turn_on(user, secret, second_factor.totp(secret).now())


def delete_account(user: User) -> None:
    leaving.account_delete(user, by=None)


@pytest.mark.full
@pytest.mark.parametrize("action", [change_password, reset_password, suspend_briefly, add_second_factor, delete_account])
def test_a_change_of_the_account_ends_its_refresh_tokens(mina: User, action: Callable[[User], Any]) -> None:
    app = log_in()
    action(mina)
    assert refresh(app).status_code == 401
    expiry.sweep()
    assert not RefreshToken.objects.exists()


def test_a_log_in_does_not_survive_a_concurrent_change_of_the_password(mina: User) -> None:
    change_password(User.objects.get())
    token = refresh_tokens.issue(mina)
    assert mina.token_generation == 0
    assert refresh({"refresh_token": token}).status_code == 401


def test_a_second_factor_is_needed_to_get_a_refresh_token(mina: User) -> None:
    recovery_codes = add_second_factor(mina)
    assert log_in()["code"] == "wrong_code"
    assert not RefreshToken.objects.exists()
    assert refresh(log_in(code=recovery_codes[0])).status_code == 201


def test_an_idle_token_expires_and_the_purge_is_told_of_its_name(mina: User) -> None:
    used, idle = log_in(), log_in(app_name="Old phone")
    let_days_pass(89)
    refresh(used)
    let_days_pass(2)
    assert refresh(idle).status_code == 401
    expiry.sweep()
    assert refresh(used).status_code == 201
    assert RefreshToken.objects.get().app_name == ""
    assert {decode(bytes(row.value)).type for row in OutboxEvent.objects.all()} == {"user.created", "user.updated"}


def test_the_least_recently_used_token_makes_room(mina: User, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(refresh_tokens, "PER_ACCOUNT_MAX", 2)
    first, second = log_in(), log_in()
    let_days_pass(1)
    refresh(first)
    third = log_in()
    assert [refresh(app).status_code for app in (first, second, third)] == [201, 401, 201]


def test_bad_input_is_refused() -> None:
    for value in (None, 7, "a\0", "\ud800", "a" * 201):
        assert post("tokens/refresh", refresh_token=value).status_code == 400
        assert log_in(app_name=value)["status"] == 400


@pytest.mark.ci
def test_a_member_logs_out_one_of_their_own_apps(join: Callable[..., Visitor]) -> None:
    member, stranger = join("minji", language="en"), join("jun")
    lost, kept = log_in("minji", app_name="<i>Phone"), log_in("minji")
    token_id = RefreshToken.objects.get(app_name="<i>Phone").id
    assert "&lt;i&gt;Phone" in member.get(PAGE).html
    assert "Phone" not in stranger.get(PAGE).html
    stranger.post(PAGE, token_id=token_id)
    assert refresh(lost).status_code == 201

    assert member.post(PAGE, token_id=token_id).location == PAGE
    page = member.get(PAGE).text
    assert "Unnamed app" in page and "Phone" not in page
    assert refresh(lost).status_code == client_of(lost).get("/v1/accounts/me").status_code == 401
    assert client_of(refresh(kept).json()).get("/v1/accounts/me").status_code == 200


def test_the_name_changes_by_the_rules_of_the_page(mina: User) -> None:
    services.account_create(name="jun", password=None)
    app = log_in()
    assert refusal(change(app, "name", name="Kim", password="wrong")) == (403, "password", "wrong_password")
    assert refusal(change(app, "name", name="JUN")) == (409, "name", "name_taken")
    for _ in range(2):
        assert change(app, "name", name="Kim").json()["next_name_change_at"] is not None
    assert refusal(change(app, "name", name="Park")) == (403, "name", "name_too_soon")
    assert refresh(app).json()["name"] == "Kim"


def test_a_new_password_logs_the_caller_out(mina: User) -> None:
    app = log_in()
    assert refusal(change(app, "password", new_password="password")) == (403, "new_password", "password_too_common")
    assert change(app, "password", new_password=NEW_PASSWORD).status_code == 204
    assert client_of(app).get("/v1/accounts/me").json()["code"] == "token_revoked"
    assert log_in(password=NEW_PASSWORD)["id"] == app["id"]


def test_wrong_passwords_share_the_limit_of_log_ins(mina: User, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "PER_NAME_AND_NETWORK", 2)
    app = log_in()
    change(app, "name", name="Kim", password="wrong")
    change(app, "password", new_password=NEW_PASSWORD, password="wrong")
    assert change(app, "name", name="Kim").status_code == log_in()["status"] == 429


def test_a_new_secret_key_ends_the_refresh_tokens(mina: User, settings: Any) -> None:
    app = log_in()
    settings.SECRET_KEY = "the key after a leak"
    assert refresh(app).status_code == 401


def let_grace_pass() -> None:
    RefreshToken.objects.update(last_used_at=F("last_used_at") - timedelta(seconds=refresh_tokens.GRACE_SECONDS))


def rotate(app: Json) -> Json:
    """Refresh, and let the grace period of the sent token end."""
    successor = refresh(app).json()
    assert successor["refresh_token"] != app["refresh_token"]
    let_grace_pass()
    return successor


def test_a_fixed_token_stays_the_same(mina: User) -> None:
    app = log_in()
    for _ in range(3):
        assert refresh(app).json().keys() == {"id", "name", "token", "expires_at"}
        let_grace_pass()


@pytest.mark.parametrize("rotations", [1, 5])
def test_a_replaced_token_logs_out_its_app_and_no_other(mina: User, rotations: int) -> None:
    copied = newest = log_in(rotate_refresh_token=True)
    tablet = log_in(rotate_refresh_token=True)
    for _ in range(rotations):
        newest = rotate(newest)
    assert RefreshToken.objects.count() == 2
    assert refresh(copied).json()["code"] == "refresh_token_invalid"
    assert refresh(newest).status_code == client_of(newest).get("/v1/accounts/me").status_code == 401
    assert client_of(refresh(tablet).json()).get("/v1/accounts/me").status_code == 200


def test_a_retry_and_a_second_tab_get_the_same_successor(mina: User) -> None:
    first = log_in(rotate_refresh_token=True)
    second = refresh(first).json()
    rotated_at = RefreshToken.objects.get().last_used_at
    assert {refresh(app).json()["refresh_token"] for app in (first, second, first)} == {second["refresh_token"]}
    assert RefreshToken.objects.get().last_used_at == rotated_at  # Otherwise a thief could prolong the grace period.
    let_grace_pass()
    assert refresh(second).status_code == 201
    assert refresh(first).status_code == 401  # The new grace period is only for the second token.


def test_concurrent_refreshes_agree(mina: User) -> None:
    app, start = log_in(rotate_refresh_token=True), Barrier(4)

    def refresh_in_thread(_: int) -> str:
        start.wait()
        try:
            return refresh(app).json()["refresh_token"]
        finally:
            connection.close()

    with ThreadPoolExecutor(start.parties) as threads:
        for rotation in range(1, 6):
            [successor] = set(threads.map(refresh_in_thread, range(start.parties)))
            assert RefreshToken.objects.get().rotation == rotation
            app = {"refresh_token": successor}
            let_grace_pass()


def test_no_other_token_can_be_made_from_a_rotating_one(mina: User) -> None:
    app = log_in(rotate_refresh_token=True)
    secret, _, signature = app["refresh_token"].split(".")
    assert secret[:8] not in str(list(RefreshToken.objects.values()))
    for made_up in (secret, f"{secret}.1", f"{secret}.1.{signature}", f"{secret}.0.é", ".."):
        assert refresh({"refresh_token": made_up}).status_code == 401, made_up
    assert refresh(app).status_code == 201


def test_a_rotating_token_survives_a_restore_of_an_earlier_row(mina: User) -> None:
    first = log_in(rotate_refresh_token=True)
    third = rotate(rotate(first))
    RefreshToken.objects.update(rotation=0)
    rotate(third)
    assert refresh(first).status_code == 401


@pytest.mark.parametrize("ending", ["log-out", "new password", "idleness"])
def test_a_rotating_token_ends_like_a_fixed_one(mina: User, ending: str) -> None:
    first = log_in(rotate_refresh_token=True)
    second = rotate(first)
    endings = {
        "log-out": lambda: post("tokens/revoke", refresh_token=first["refresh_token"]),
        "new password": lambda: change_password(mina),
        "idleness": lambda: let_days_pass(refresh_tokens.IDLE_DAYS),
    }
    endings[ending]()
    assert refresh(second).status_code == 401


def leave(app: Json, password: str = PASSWORD) -> Any:
    return client_of(app).post("/v1/accounts/me/deletion", {"password": password}, "application/json")


def test_an_account_is_deleted_by_the_rules_of_the_page(mina: User) -> None:
    app = log_in()
    assert post("accounts/me/deletion", password=PASSWORD).status_code == 401
    assert refusal(leave(app, "wrong")) == (403, "password", "wrong_password")
    assert refusal(leave(app)) == (409, "name", "last_staff")
    services.account_create(name="jun", password=PASSWORD, is_staff=True)
    assert leave(app).status_code == 204
    assert [user.name for user in User.objects.all()] == ["jun"]
    assert Departure.objects.get().user_id == int(app["id"])
    assert refresh(app).status_code == 401


def test_guessing_the_password_of_a_deletion_is_limited(mina: User, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "PER_NAME_AND_NETWORK", 1)
    app = log_in()
    assert [leave(app, password).status_code for password in ("wrong", PASSWORD)] == [403, 429]
