"""The part of the stored story that needs format 15: a closed poll's totals, an erased author, and the daily mail budget.

It builds on `moved_in`. `write_data` tells it to a release, and `test_data` checks it with today's code.
"""

from typing import Any

from promises import moved_in
from promises.club import WRITER, ask
from promises.private_club import logged_in
from promises.stored import Services
from running_board import RunningBoard

Json = dict[str, Any]
# The worker removes an erased author's texts for a week, so the story erases one who has none.
STORE = f"""
from django.utils import timezone
from board_web.accounts.models import Invitation, User
from board_web.club.importing import authors, erasing
from board_web.forum.mail import pacing
author = authors.author_for(name="Gil Old", address="secretary@example.org", time=timezone.now())
erasing.author_erase(author, by=User.objects.get(name={WRITER!r}), reason="asked for it")
pacing.set_daily_budget(4321)
assert Invitation.objects.update(message="어서 오세요") == 1
"""
READ_MESSAGE = "from board_web.accounts.models import Invitation; print(Invitation.objects.get().message)"


def tell_story(board: RunningBoard, services: Services, tokens: list[str]) -> Json:
    """`tokens` are those of staff and of a member."""
    staff = tokens[0]
    board_id = ask(board, staff, "article", "POST", "boards", {"slug": "agm", "name_ko": "총회", "name_en": "AGM"})["id"]
    poll = {"question": "Treasurer?", "options": ["Ann", "Noor"], "multiple": False, "names_shown": True, "closes_at": None}
    post = ask(
        board, staff, "article", "POST", "articles", {"board_id": board_id, "title": "Election", "content": "", "poll": poll}
    )
    voter_id, voter = board.person(15)
    ask(board, voter, "article", "PUT", f"articles/{post['id']}/votes/me", {"choices": [1], "version": 1})
    ask(board, staff, "article", "PATCH", f"articles/{post['id']}", {"poll": poll | {"closes_at": "2020-01-01T00:00:00Z"}})
    ask(board, voter, "article", "DELETE", f"writers/{voter_id}/votes")
    services.manage("web", "shell", "--no-imports", "--command", STORE)
    return {"board": board_id, "election": post["id"]}


def check(board: RunningBoard, services: Services, story: Json) -> None:
    results = board.made("article", "GET", f"articles/{story['election']}/poll")["results"]
    assert [(result["count"], result["voter_ids"]) for result in results] == [(0, []), (1, [])]
    assert 'value="4321"' in logged_in(board, WRITER).get("/mod/mail").text
    assert services.manage("web", "shell", "--no-imports", "--command", READ_MESSAGE).strip() == "어서 오세요"

    shared = {"date": "2019-05-04T09:30Z", "email": "secretary@example.org"}
    messages = [shared | {"id": name, "author": name, "title": name} for name in ("Gil Old", "Hal New")]
    moved_in.import_archive(services, story, messages)
    posts = board.made("article", "GET", "articles", board_id=story["board"])["items"]
    assert [post["title"] for post in posts] == ["Election", "Hal New"]
