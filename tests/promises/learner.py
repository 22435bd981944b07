"""The part of the stored story that needs format 26: a lesson's progress, a partly read thread, and a reported comment's post.

It also has the staff's choice of who reads and who signs up. `write_data` tells it to a release, and `test_data` checks it with
today's code.
"""

from typing import Any

from promises.club import PASSWORD, Browser, ask
from promises.private_club import logged_in
from promises.stored import Services
from running_board import RunningBoard

Json = dict[str, Any]
NAME, DRILL, UNTIL = "Leila", "leader-dies", "2019-05-04T09:30:00.000Z"
FACTS = {"old_leader": 2, "new_leader": 3, "lost": 0}
OUTCOME = {"answer": 1, "holds": True, "facts": FACTS}
EVENT = {"seconds": 1.2, "role": "broker", "lane": "2", "kind": "down", "label": {"ko": "꺼짐", "en": "killed"}}
STEPS = [{"seconds": 1.2, "ko": "브로커 2를 끕니다", "en": "broker 2 is killed", "events": [EVENT]}]
# A real drill would kill a broker, and only a thread of several pages has `later_ids`. The visit must outlive the fixture.
STORE = f"""
from datetime import timedelta
from django.utils import timezone
from board_web.accounts.models import User
from board_web.forum.visits.models import Visit
from board_web.kafka.learn import control, models, progress
user, outcome = User.objects.get(name={NAME!r}), {OUTCOME}
run = control.Run("first", {DRILL!r}, user.name, 3, "2019-05-04T09:30:00", "finished", {STEPS}, outcome, None)
progress.record_start(user, run, 1)
progress.record_end(run)
models.Choice.objects.create(user=user, drill=run.name, answer=2)
later = timezone.now() + timedelta(days=36500)
Visit.objects.create(user=user, article_id=post, comment_count=1, until={UNTIL!r}, later_ids=str(comment), noted_at=later)
"""
# No answer shows these. They decide which deletions erase the report's copy, and whether a public address closes the board.
READ_WEB = f"""
from board_web.accounts import admission
from board_web.forum.moderation.models import Report
report = Report.objects.get(reporter__name={NAME!r})
print(report.article_id, report.article_writer_id, report.text.erasable_from is not None, admission.stored().is_chosen)
"""
READ_ORIGIN = "from article.models import Site; print(Site.objects.get().origin)"


def tell_story(board: RunningBoard, services: Services, staff: str) -> Json:
    """`staff` is a token."""
    ask(board, staff, "article", "PUT", "reading", {"site": "everybody"})
    services.manage("web", "signup", "open")
    writer_id, writer = board.person(26)
    board_id = ask(board, staff, "article", "POST", "boards", {"slug": "study", "name_ko": "공부", "name_en": "Study"})["id"]
    post = ask(board, writer, "article", "POST", "articles", {"board_id": board_id, "title": "Lessons", "content": ""})["id"]
    comment = ask(board, board.person(27)[1], "comment", "POST", "comments", {"article_id": post, "content": "Buy answers"})["id"]
    browser = Browser(board)
    browser.send("/signup", name=NAME, password=PASSWORD)
    browser.send(f"/report/comment/{comment}", reason="spam")
    services.manage("web", "shell", "--no-imports", "--command", f"post, comment = {post}, {comment}{STORE}")
    story = {"post": post, "comment": comment, "writer_id": writer_id}
    check(board, services, story)
    return story


def check(board: RunningBoard, services: Services, story: Json) -> None:
    data = logged_in(board, NAME).send("/settings/data").json()
    assert [(one["drill"], one["answer"]) for one in data["lesson_choices"]] == [(DRILL, 2)]
    (result,), (visit,) = data["lesson_results"], data["visits"]
    assert (result["drill"], result["predicted"], result["outcome"]["answer"], result["steps"]) == (DRILL, 1, 1, STEPS)
    assert [(one["name"], int(one["value"])) for one in result["outcome"]["facts"]] == list(FACTS.items())
    assert (visit["article_id"], visit["seen_until"], visit["later_comment_ids"]) == (story["post"], UNTIL, [story["comment"]])
    found = services.manage("web", "shell", "--no-imports", "--command", READ_WEB).split()
    assert found == [story["post"], story["writer_id"], "True", "True"]
    assert services.manage("article", "shell", "--no-imports", "--command", READ_ORIGIN).strip() == "chosen"
