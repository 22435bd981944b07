"""Every kind of notification is decided in each place that treats kinds differently.

A new member of `Kind` fails these tests, and each failure names a place. docs/notifications.md has the steps.
"""

from pathlib import Path

import pytest
from board_web.forum.notifications.kinds import KINDS
from notification.models import ARTICLE, Kind, Notification, key_of

from .conftest import Board

SERVICE = "services/notification/src/notification"
# Each question has the place that answers it for a kind.
QUESTIONS = {
    "listed": f"Do members get it, on the page and in an app's GET /v1/notifications? Not if in OF_STAFF, {SERVICE}/models.py.",
    "exported": f"Is it in a member's export? That reads GET /v1/notifications/all, which is filtered in {SERVICE}/selectors.py.",
    "grouped": f"Do several about one post make one line? See `folded_with` and `apart` in {SERVICE}/selectors.py.",
    "read with post": f"Does opening its post mark it as read? See `read_thread` in {SERVICE}/services.py.",
    "outlives post": f"Does it stay when its post is deleted or private? Only if in INDEPENDENT_KINDS, {SERVICE}/models.py.",
}
# The questions to which the answer is yes.
ANSWERS = {
    "comment": {"listed", "exported", "grouped", "read with post"},
    "reply": {"listed", "exported", "grouped", "read with post"},
    "mention": {"listed", "exported", "grouped", "read with post"},
    "thread": {"listed", "exported", "grouped", "read with post"},
    "post": {"listed", "exported", "grouped", "read with post"},
    "notice": {"listed", "exported", "grouped", "read with post"},
    "decision": {"listed", "exported", "outlives post"},
    "report": set(),
    "applicant": set(),
}


def observe(board: Board, kind: str) -> set[str]:
    """Give member 2 two notifications of this kind about a post, and return the questions that the API answers with yes."""
    post = board.post(1)
    key = key_of(ARTICLE, post)
    for number in range(2):
        Notification.objects.create(recipient_id=2, cause=f"test:{number}", kind=kind, at=board.now, text_id=key, article_id=key)
    lines = board.lines(2)
    answers = {"listed": bool(lines), "grouped": len(lines) == 1}
    answers["exported"] = bool(board.call_api(2, "get", "notifications/all")["items"])
    board.call_api(2, "put", f"threads/{post}/read", {})
    answers["read with post"] = any(line["read"] for line in board.lines(2))
    board.remove_post(post)
    answers["outlives post"] = bool(board.lines(2))
    return {question for question, answer in answers.items() if answer}


@pytest.mark.full
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
@pytest.mark.parametrize("kind", ANSWERS)
def test_each_kind_behaves_as_decided(board: Board, kind: str) -> None:
    wrong = observe(board, kind) ^ ANSWERS[kind]
    assert not wrong, "\n".join([f"{kind} differs from its ANSWERS:", *(f"{name}: {QUESTIONS[name]}" for name in sorted(wrong))])


def test_the_service_has_answers_for_each_kind() -> None:
    missing = set(Kind.values) - ANSWERS.keys()
    questions = [f"{name}: {question}" for name, question in QUESTIONS.items()]
    assert not missing, "\n".join([f"add {missing} to ANSWERS in services/notification/tests/test_kinds.py:", *questions])


def test_the_page_and_the_mails_know_each_kind() -> None:
    missing = set(Kind.values) - KINDS.keys()
    assert not missing, (
        f"decide the headline, the symbol and the mail of {missing} in services/web/src/board_web/forum/notifications/kinds.py. "
        "It links to its post or comment, unless `address_of` in wording.py beside that says otherwise."
    )


def test_the_authors_of_apps_can_look_up_each_kind() -> None:
    readme = (Path(__file__).parents[1] / "README.md").read_text(encoding="utf-8")
    first_cells = " ".join(line.split("|")[1] for line in readme.splitlines() if line.startswith("|"))
    missing = {kind for kind in Kind.values if f"`{kind}`" not in first_cells}
    assert not missing, f"the API returns {missing} to apps, so add it to the table of kinds in services/notification/README.md"
