"""Conditions on web's writes, whose ETags come from Django's middleware."""

import pytest
from board_web.accounts import services
from board_web.accounts.models import User
from django.test import Client
from page_visitor import PASSWORD

pytestmark = pytest.mark.usefixtures("database")
JSON = "application/json"


@pytest.fixture
def member(database: object) -> Client:
    services.account_create(name="mina", password=PASSWORD)
    token = Client().post("/v1/tokens", {"name": "mina", "password": PASSWORD}, JSON).json()["token"]
    return Client(headers={"Authorization": f"Bearer {token}"})


def test_the_etag_of_the_account_guards_the_routes_below_it(member: Client) -> None:
    condition = {"If-Match": member.get("/v1/accounts/me", headers={"Accept-Encoding": "gzip"})["ETag"]}
    assert member.put("/v1/accounts/me/name", {"name": "Kim", "password": PASSWORD}, JSON, headers=condition).status_code == 200
    assert member.post("/v1/accounts/me/deletion", {"password": PASSWORD}, JSON, headers=condition).status_code == 412
    assert User.objects.get().name == "Kim"


@pytest.mark.parametrize(
    ("condition", "status"),
    [
        ({"If-Match": "*"}, 204),
        ({"If-None-Match": '"other"'}, 204),
        ({"If-Match": '"other"'}, 412),
        ({"If-None-Match": "*"}, 412),
        ({"If-Unmodified-Since": "Fri, 01 Jan 2100 00:00:00 GMT"}, 400),
    ],
)
def test_a_route_without_get_exists_and_has_no_etag_or_date(condition: dict[str, str], status: int) -> None:
    assert Client().post("/v1/tokens/revoke", {"refresh_token": "unknown"}, JSON, headers=condition).status_code == status


def test_a_form_does_not_ignore_a_condition() -> None:
    assert Client().post("/login", {"name": "mina", "password": PASSWORD}, headers={"If-Match": '"other"'}).status_code == 412
