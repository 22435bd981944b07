"""GET /v1/console/groups: its numbers against a real broker, and who may read them."""

from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from board_web.accounts import keys
from board_web.accounts.models import User
from board_web.kafka.console.api import GroupListOutput, GroupOutput, PositionOutput, ProgressOutput
from page_visitor import Visitor
from rest_framework.serializers import Serializer

PATH = "/v1/console/groups"
pytestmark = pytest.mark.ci


def status_with_token(name: str) -> int:
    token = keys.token_for(User.objects.get(name=name), timedelta(minutes=5))
    return Visitor().client.get(PATH, headers={"Authorization": f"Bearer {token}"}).status_code


def assert_described(value: dict[str, Any], serializer: Serializer[Any]) -> None:
    assert value.keys() == serializer.fields.keys(), "the OpenAPI description must list the fields that the library writes"


def test_a_group_has_its_offsets_and_lag(log: Any, guest: Visitor, settings: Any) -> None:
    settings.MODE = "learner"
    for _ in range(3):
        log.write("user-topic", b"{}")
    log.commit("a-reader", "user-topic", 1)
    partition = {"topic": "user-topic", "partition": 0, "committed_offset": 1, "log_end_offset": 3, "lag": 2, "member": None}
    group = {"group_id": "a-reader", "state": "Empty", "member_count": 0, "lag": 2, "partitions": [partition]}
    body = guest.get(PATH).response.json()
    assert_described(body, GroupListOutput())
    assert_described(body["items"][0], GroupOutput())
    assert_described(body["items"][0]["partitions"][0], PositionOutput())
    assert_described(body["items"][0]["progress"], ProgressOutput())
    assert body["items"][0].pop("lag_seconds") == body["items"][0]["partitions"][0].pop("lag_seconds")
    assert body["items"][0].pop("progress")["status"] == "no_members"
    assert body["items"][0].pop("history")["step_seconds"] == 1
    assert body == {"items": [group], "is_current": True, "is_complete": True, "failures": []}


@pytest.mark.usefixtures("log")
@pytest.mark.parametrize(("mode", "without_token", "for_members"), [("learner", 401, 403), ("club", 404, 404)])
def test_a_console_for_staff_needs_their_token(
    join: Callable[..., Visitor], settings: Any, mode: str, without_token: int, for_members: int
) -> None:
    settings.MODE = mode
    settings.CONSOLE_IS_FOR_STAFF = True
    settings.CONSOLE_IS_PUBLIC = False
    join("mina")
    staff_with_cookie = join("keeper", is_staff=True)
    assert staff_with_cookie.get(PATH).status == without_token
    assert status_with_token("mina") == for_members
    assert status_with_token("keeper") == 200
