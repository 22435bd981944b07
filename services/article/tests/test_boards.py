"""The REST API for boards: the six default ones, and how staff create, change and reorder them.

A board is a category of articles, with a Korean and an English name. On a `staff_only` board only staff may post, `listed` says
whether the site's navigation shows it, and `reading` says who may read it.
"""

from typing import Any

import pytest
from article.models import Board
from missing_tables import query_missing_table
from service_suite import client_of

pytestmark = pytest.mark.usefixtures("database")
GIVEN = {"slug": "rust", "name_ko": "러스트", "name_en": "Rust", "description": "Crates & <traits>"}
NOTICES = "6"  # The id of the notice board.


def post(body: dict[str, Any], *, staff: bool = True) -> Any:
    return client_of(7, staff=staff).post("/v1/boards", body, content_type="application/json")


def boards() -> Any:
    return client_of(7).get("/v1/boards").json()["items"]


def test_new_database_has_six_default_boards() -> None:
    expected = [
        {"id": "1", "slug": "free", "name_ko": "자유", "name_en": "Free talk", "staff_only": False},
        {"id": "2", "slug": "questions", "name_ko": "질문", "name_en": "Questions", "staff_only": False},
        {"id": "3", "slug": "kafka", "name_ko": "카프카", "name_en": "Kafka", "staff_only": False},
        {"id": "4", "slug": "django", "name_ko": "장고", "name_en": "Django", "staff_only": False},
        {"id": "5", "slug": "show", "name_ko": "자랑", "name_en": "Showcase", "staff_only": False},
        {"id": NOTICES, "slug": "notice", "name_ko": "공지", "name_en": "Notices", "staff_only": True},
    ]
    assert boards() == [board | {"description": "", "listed": True, "reading": "everybody"} for board in expected]


def test_staff_can_create_a_board_that_accepts_articles() -> None:
    response = post(GIVEN)
    assert response.status_code == 201
    assert (
        boards()[-1]
        == response.json()
        == GIVEN | {"id": response.json()["id"], "staff_only": False, "listed": True, "reading": "everybody"}
    )
    body = {"board_id": response.json()["id"], "title": "t", "content": "c"}
    assert client_of(8).post("/v1/articles", body, content_type="application/json").status_code == 201


def test_id_of_a_board_is_taken_outside_its_transaction(monkeypatch: pytest.MonkeyPatch) -> None:
    """A thread that renews the lease of the ids holds their lock while it waits for the database, so the two would deadlock."""
    from article import services
    from django.db import connection

    depths, next_id = [], services.next_id
    monkeypatch.setattr(services, "next_id", lambda: depths.append(len(connection.atomic_blocks)) or next_id())
    assert post(GIVEN).status_code == 201
    assert depths == [len(connection.atomic_blocks)]


def test_only_staff_can_post_on_the_notice_board() -> None:
    body = {"board_id": NOTICES, "title": "t", "content": "c"}
    refused = client_of(8).post("/v1/articles", body, content_type="application/json")
    assert (refused.status_code, refused["Content-Type"]) == (403, "application/problem+json")
    assert refused.json()["title"] == "only staff may write on the board notice"
    assert client_of(8, staff=True).post("/v1/articles", body, content_type="application/json").status_code == 201


def test_members_cannot_create_boards() -> None:
    response = post(GIVEN, staff=False)
    assert (response.status_code, response.json()["code"]) == (403, "permission_denied")
    assert Board.objects.count() == 6


@pytest.mark.parametrize(
    ("change", "field", "code"),
    [
        ({"slug": "Free"}, "slug", "invalid"),
        ({"slug": "a/b"}, "slug", "invalid"),
        ({"slug": "a\n"}, "slug", "invalid"),
        ({"slug": 5}, "slug", "invalid"),
        ({"slug": "-a"}, "slug", "invalid"),
        ({"slug": "a--b"}, "slug", "invalid"),
        ({"slug": "a" * 51}, "slug", "max_length"),
        ({"name_ko": ""}, "name_ko", "blank"),
        ({"name_en": "a" * 51}, "name_en", "max_length"),
        ({"description": "a" * 301}, "description", "max_length"),
    ],
)
def test_invalid_field_gets_a_400_that_names_it(change: dict[str, Any], field: str, code: str) -> None:
    response = post(GIVEN | change)
    assert response.status_code == 400
    assert [(error["field"], error["code"]) for error in response.json()["errors"]] == [(field, code)]
    assert Board.objects.count() == 6


def test_duplicate_slug_gets_a_409() -> None:
    response = post(GIVEN | {"slug": "free"})
    assert (response.status_code, response.json()["errors"][0]["code"]) == (409, "unique")
    assert Board.objects.count() == 6


def patch(board_id: str, body: dict[str, Any], *, staff: bool = True) -> Any:
    return client_of(7, staff=staff).patch(f"/v1/boards/{board_id}", body, content_type="application/json")


def test_patch_changes_only_the_given_fields() -> None:
    before = boards()
    change = {"name_ko": "산행", "description": "주말 산행", "staff_only": True, "listed": False}
    assert patch("3", change).json() == before[2] | change
    assert boards() == [*before[:2], before[2] | change, *before[3:]]
    assert patch("3", before[2] | change).json() == before[2] | change, "a board as it was read can be sent back"
    body = {"board_id": "3", "title": "t", "content": "c"}
    assert client_of(8).post("/v1/articles", body, content_type="application/json").status_code == 403


def test_an_empty_description_removes_it() -> None:
    assert patch(post(GIVEN).json()["id"], {"description": ""}).json()["description"] == ""


def test_staff_can_reorder_boards_and_a_new_board_comes_last() -> None:
    # Positions count from 1, and `order` has the ids of all boards after the move.
    for board_id, position, order in ((NOTICES, 1, "612345"), ("1", 3, "621345"), ("2", 99, "613452"), ("2", 6, "613452")):
        assert patch(board_id, {"position": position}).status_code == 200
        assert "".join(board["id"] for board in boards()) == order
    made = post(GIVEN | {"staff_only": True}).json()
    assert boards()[-1] == made and made["staff_only"]


@pytest.mark.parametrize(
    ("board_id", "body", "staff", "status"),
    [
        ("1", {"name_ko": "x"}, False, 403),
        ("9", {}, True, 404),
        ("2", {"position": 0}, True, 400),
        ("1", {"name_en": " "}, True, 400),
    ],
)
def test_rejected_patch_changes_no_board(board_id: str, body: dict[str, Any], staff: bool, status: int) -> None:
    before = boards()
    assert (patch(board_id, body, staff=staff).status_code, boards()) == (status, before)


def test_another_constraint_is_not_reported_as_a_taken_slug(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("article.services.next_id", lambda: int(NOTICES))
    assert post(GIVEN).status_code == 500


def test_missing_table_in_the_check_of_the_reader_gets_a_500(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("board_rules.reading.routes.scope_of", query_missing_table)
    client = client_of(7)
    client.raise_request_exception = False
    assert client.get("/v1/boards").status_code == 500
