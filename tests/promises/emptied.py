"""The part of the stored story that needs format 21: an emptied post, a post that only has its title, and a number of viewers.

`write_data` tells it to a release, and `test_data` checks it with today's code.
"""

import json
from typing import Any

from promises.club import ask
from promises.stored import Services
from running_board import RunningBoard

Json = dict[str, Any]
STORE = """
from board_web.forum.counting.importing import views_import
from django.utils import timezone
views_import([{{"article_id": "{post}", "view_count": 5, "viewer_count": 3, "counted_at": timezone.now()}}])
"""
READ = """
from board_web.forum.counting.models import Views
print(Views.objects.get(article_id={post}).viewer_count)
"""


def tell_story(board: RunningBoard, services: Services, staff: str) -> Json:
    """`staff` is a token."""
    board_id = ask(board, staff, "article", "POST", "boards", {"slug": "lost", "name_ko": "분실물", "name_en": "Lost"})["id"]
    body = {"board_id": board_id, "title": "[deleted]", "content": ""}
    emptied, typed = (ask(board, staff, "article", "POST", "articles", body)["id"] for _ in range(2))
    response = board.ask("article", "DELETE", f"articles/{emptied}/text", headers={"Authorization": f"Bearer {staff}"})
    assert response.status_code == 204, response.text
    services.manage("web", "shell", "--no-imports", "--command", STORE.format(post=typed))
    return {"emptied": emptied, "typed": typed}


def check(board: RunningBoard, services: Services, story: Json) -> None:
    assert [board.made("article", "GET", f"articles/{story[name]}")["is_emptied"] for name in ("emptied", "typed")] == [
        True,
        False,
    ]
    assert json.loads(services.manage("web", "shell", "--no-imports", "--command", READ.format(post=story["typed"]))) == 3
