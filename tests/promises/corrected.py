"""The part of the stored story that needs format 16: edits by staff, a changed name, and an author whose texts were taken back.

`write_data` tells it to a release, and `test_data` checks it with today's code.
"""

from typing import Any

from promises.club import PASSWORD, WRITER, Browser, ask
from promises.private_club import logged_in
from promises.stored import Services
from running_board import RunningBoard

Json = dict[str, Any]
OLD_NAME, NEW_NAME = "Zoltan", "Ольга"
# The reservation must outlive the fixture.
STORE = f"""
from datetime import timedelta
from django.utils import timezone
from board_web.accounts import renaming
from board_web.accounts.models import FormerName, User
from board_web.club.importing import authors, giving
from board_web.club.importing.models import Author
staff, member = User.objects.get(name={WRITER!r}), User.objects.get(name={OLD_NAME!r})
renaming.change_as_staff(member, {NEW_NAME!r}, by=staff)
assert FormerName.objects.update(reserved_until=timezone.now() + timedelta(days=36500)) == 1
author = authors.author_for(name="Zoe Typo", address="typo@example.org", time=timezone.now())
Author.objects.filter(pk=author.pk).update(member_id=member.id, is_importing=False)
giving.take_back(author, member, by=staff)
print(author.pk)
"""


def tell_story(board: RunningBoard, services: Services, tokens: list[str]) -> Json:
    """`tokens` are those of staff and of a member."""
    staff = tokens[0]
    _, writer = board.person(16)
    board_id = ask(board, staff, "article", "POST", "boards", {"slug": "rota", "name_ko": "당번", "name_en": "Rota"})["id"]
    post = ask(board, writer, "article", "POST", "articles", {"board_id": board_id, "title": "Rota", "content": "In April"})["id"]
    comment = ask(board, writer, "comment", "POST", "comments", {"article_id": post, "content": "In April"})["id"]
    paths = {"article": f"articles/{post}", "comment": f"comments/{comment}"}
    for service, path in paths.items():
        ask(board, staff, service, "PATCH", path, {"content": "In May", "reason": "wrong month"})
    Browser(board).send("/signup", name=OLD_NAME, password=PASSWORD)
    return {"paths": paths, "author": services.manage("web", "shell", "--no-imports", "--command", STORE).strip()}


def check(board: RunningBoard, story: Json) -> None:
    for service, path in story["paths"].items():
        text = board.made(service, "GET", path)
        assert (text["content"], text["edited_by_staff"]) == ("In May", True)
    assert f'name="shown_name" value="{NEW_NAME}"' in logged_in(board, OLD_NAME).get("/settings").text
    assert board.ask("web", "POST", "accounts", {"name": OLD_NAME, "password": PASSWORD}).status_code == 409
    assert "회수한 글" in logged_in(board, WRITER).get(f"/mod/authors/{story['author']}").text
