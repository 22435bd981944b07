"""The part of the stored story that needs format 17: a logged-in app, a block and a past name.

It builds on `corrected`. `write_data` tells it to a release, and `test_data` checks it with today's code.
"""

from typing import Any

from promises.club import PASSWORD, ask
from promises.corrected import NEW_NAME, OLD_NAME
from promises.stored import Services
from running_board import RunningBoard

Json = dict[str, Any]
# The refresh token must outlive the fixture.
OUTLIVE = """
from datetime import timedelta
from django.utils import timezone
from board_web.accounts.models import RefreshToken
assert RefreshToken.objects.update(last_used_at=timezone.now() + timedelta(days=36500)) == 1
"""
READ_PRESENT_NAME = f"""
from board_web.accounts import past_names
print(*past_names.find_holders({{{OLD_NAME.casefold()!r}}}).values())
"""


def tell_story(board: RunningBoard, services: Services) -> Json:
    log_in = {"name": NEW_NAME, "password": PASSWORD, "stay_logged_in": True, "app_name": "내 앱"}
    tokens = board.ask("web", "POST", "tokens", log_in).json()
    blocked_id, _ = board.person(17)
    ask(board, tokens["token"], "web", "PUT", f"blocks/{blocked_id}")
    services.manage("web", "shell", "--no-imports", "--command", OUTLIVE)
    return {"refresh_token": tokens["refresh_token"], "blocked_id": blocked_id}


def check(board: RunningBoard, services: Services, story: Json) -> None:
    token = board.ask("web", "POST", "tokens/refresh", {"refresh_token": story["refresh_token"]}).json()["token"]
    blocked = ask(board, token, "web", "GET", "blocks")["items"]
    assert [member["id"] for member in blocked] == [story["blocked_id"]]
    assert services.manage("web", "shell", "--no-imports", "--command", READ_PRESENT_NAME).strip() == NEW_NAME
