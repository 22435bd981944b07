"""Conditional and repeated requests: `If-Match`, `If-None-Match`, and retries of an edit."""

from datetime import timedelta
from functools import partial
from typing import Any

import pytest
from article.models import Article
from at_once import at_once
from django.utils import timezone
from django.utils.http import http_date
from service_suite import client_of
from servicekit.testing import published

pytestmark = pytest.mark.usefixtures("database")
on_sqlite = pytest.mark.parametrize("database", ["sqlite"], indirect=True)
JSON = "application/json"
AUTHOR, STAFF, OTHER = 5, 6, 7


def write() -> tuple[str, str]:
    """Return the path and the ETag of a new article."""
    body = {"board_id": "1", "title": "Rota", "content": "April"}
    response = client_of(AUTHOR).post("/v1/articles", body, JSON)
    return f"/v1/articles/{response.json()['id']}", response["ETag"]


def edit(path: str, content: str, headers: dict[str, str] | None = None, by: int = AUTHOR, **fields: Any) -> Any:
    return client_of(by, staff=by == STAFF).patch(path, {"content": content, **fields}, JSON, headers=headers)


@on_sqlite
@pytest.mark.parametrize("route", ["", "/text", "/text?keep=if_commented"])
def test_old_etag_neither_overwrites_nor_deletes_a_correction(route: str) -> None:
    path, old_etag = write()
    new_etag = edit(path, "May", by=STAFF)["ETag"]
    refused = edit(path, "June", {"If-Match": old_etag})
    assert (refused.status_code, refused.json()["code"]) == (412, "precondition_failed")
    assert client_of(AUTHOR).delete(path + route, headers={"If-Match": old_etag}).status_code == 412
    assert Article.objects.get().content == "May"
    assert client_of(AUTHOR).delete(path + route, headers={"If-Match": new_etag}).status_code == 204


@on_sqlite
def test_if_match_takes_a_list_or_a_star_and_only_etags_of_this_article() -> None:
    path, etag = write()
    _, other_etag = write()
    for wrong in (f"W/{other_etag}", etag.strip('"'), other_etag, "", '"*"'):
        assert edit(path, "May", {"If-Match": wrong}).status_code == 412, wrong
    assert edit(path, "May", {"If-Match": f'"a,b", {other_etag} ,{etag}'}).status_code == 200
    assert edit(path, "June", {"If-Match": "*"}).status_code == 200
    # Other refusals take precedence.
    assert edit(path, "July", {"If-Match": etag}, by=OTHER).status_code == 403
    assert edit("/v1/articles/1", "July", {"If-Match": "*"}).status_code == 404


@on_sqlite
def test_like_outdates_a_cached_response_but_not_an_edit() -> None:
    path, etag = write()
    cached = client_of(OTHER).get(path, headers={"If-None-Match": f"W/{etag}"})
    assert (cached.status_code, cached.content, cached["ETag"]) == (304, b"", etag)
    client_of(OTHER).put(f"{path}/likes/me")
    assert client_of(OTHER).get(path, headers={"If-None-Match": etag}).json()["like_count"] == 1
    assert edit(path, "May", {"If-Match": etag}).status_code == 200


@pytest.mark.ci
def test_one_of_concurrent_edits_with_the_same_etag_wins() -> None:
    path, etag = write()
    statuses = []

    def attempt(number: int) -> None:
        statuses.append(edit(path, f"Edit {number}", {"If-Match": etag}).status_code)

    at_once([partial(attempt, number) for number in range(5)])
    assert sorted(statuses) == [200, 412, 412, 412, 412]


@on_sqlite
def test_unchanged_or_repeated_edit_succeeds_and_leaves_no_mark() -> None:
    path, etag = write()
    unchanged = edit(path, "April", poll=None).json()
    assert (unchanged["version"], unchanged["modified_at"]) == (1, unchanged["created_at"])
    first, retry = (edit(path, "May", {"If-Match": etag}, version=1) for _ in range(2))
    assert (retry.status_code, retry.json()) == (200, first.json())
    assert len(published()) == 2


def test_retry_of_an_edit_does_not_bring_back_a_replaced_or_erased_text() -> None:
    path, _ = write()
    key = {"Idempotency-Key": "one"}
    assert edit(path, "Spam", key, version=9).status_code == 409  # A refused request does not use up its key.
    assert edit(path, "Spam", key).json()["content"] == "Spam"
    edit(path, "May", by=STAFF)
    assert edit(path, "Spam", key).json()["content"] == "May"
    client_of(AUTHOR).delete(f"{path}/text")
    assert edit(path, "Spam", key).json()["content"] == ""
    assert edit(path, "June", key).json()["errors"][0]["code"] == "reused"


@on_sqlite
def test_only_an_edit_that_knows_of_the_deletion_refills_an_emptied_article() -> None:
    path, _ = write()
    client_of(AUTHOR).delete(f"{path}/text")
    for headers in ({}, {"If-Match": "*"}):
        assert edit(path, "April", headers).json()["errors"][0]["code"] == "deleted"
    assert edit(path, "May", version=2).json()["content"] == "May"


@on_sqlite
def test_retry_of_a_saved_edit_succeeds_after_a_lock() -> None:
    path, _ = write()
    edit(path, "May", {"Idempotency-Key": "one"})
    Article.objects.update(locked=True)
    assert [edit(path, "May", {"Idempotency-Key": key}).status_code for key in ("one", "two", "two")] == [200, 403, 403]


@on_sqlite
@pytest.mark.parametrize("marked", ['W/"{}"', '"{}-gzip"', '"{}-zstd"'])
def test_the_marks_of_a_compressing_proxy_are_ignored(marked: str) -> None:
    path, etag = write()
    condition = {"If-Match": marked.format(etag.strip('"'))}
    assert [edit(path, month, condition).status_code for month in ("May", "June")] == [200, 412]


@on_sqlite
@pytest.mark.parametrize("route", ["hidden", "locked", "pinned", "board", "likes/me"])
def test_routes_below_an_article_take_its_etag(route: str) -> None:
    path, old_etag = write()
    new_etag = edit(path, "May")["ETag"]
    client_of(OTHER).put(f"{path}/likes/me")
    staff = client_of(STAFF, staff=True)
    put = partial(staff.put, f"{path}/{route}", {"reason": "spam", "board_id": "2"}, JSON)
    before = staff.get(path).json()
    assert put(headers={"If-Match": old_etag}).status_code == put(headers={"If-None-Match": "*"}).status_code == 412
    assert staff.get(path).json() == before
    assert put(headers={"If-Match": new_etag}).status_code == 200
    assert staff.get(path).json() != before


@on_sqlite
def test_if_none_match_is_evaluated_on_writes() -> None:
    path, etag = write()
    assert edit(path, "May", {"If-None-Match": "*"}).status_code == 412
    assert client_of(AUTHOR).delete(path, headers={"If-None-Match": f'"other", W/{etag}', "If-Match": etag}).status_code == 412
    assert edit(path, "May", {"If-None-Match": '"other"', "Prefer": "handling=strict"}).status_code == 200
    assert edit("/v1/articles/1", "May", {"If-None-Match": "*"}).status_code == 404
    assert client_of(AUTHOR).put(path, headers={"If-None-Match": "*"}).status_code == 405


@on_sqlite
def test_if_unmodified_since_is_evaluated_unless_there_is_if_match() -> None:
    path, _ = write()
    Article.objects.update(modified_at=timezone.now() - timedelta(hours=1))
    modified_at = Article.objects.get().modified_at.timestamp()
    assert edit(path, "May", {"If-Unmodified-Since": "yesterday"}).status_code == 400
    assert edit(path, "May", {"If-Unmodified-Since": http_date(modified_at - 1)}).status_code == 412
    condition = {"If-Unmodified-Since": http_date(modified_at)}
    etag = edit(path, "May", condition)["ETag"]
    assert edit(path, "June", condition).status_code == 412
    assert edit(path, "June", condition | {"If-Match": etag}).status_code == 200


@on_sqlite
def test_a_date_does_not_let_a_retried_edit_bring_back_a_deleted_text() -> None:
    path, _ = write()
    condition = {"If-Unmodified-Since": http_date((timezone.now() + timedelta(hours=1)).timestamp())}
    assert edit(path, "May", condition).status_code == 200
    assert client_of(AUTHOR).delete(f"{path}/text").status_code == 204
    assert edit(path, "May", condition).status_code == 409
    assert Article.objects.get().content == ""


@pytest.mark.ci
def test_only_one_of_concurrent_edits_with_the_same_date_succeeds() -> None:
    path, _ = write()
    Article.objects.update(modified_at=timezone.now() - timedelta(hours=1))
    condition = {"If-Unmodified-Since": http_date(Article.objects.get().modified_at.timestamp())}
    statuses = []

    def edit_once(number: int) -> None:
        statuses.append(edit(path, f"Edit {number}", condition).status_code)

    at_once([partial(edit_once, number) for number in range(4)])
    assert sorted(statuses) == [200, 412, 412, 412]


@on_sqlite
def test_a_condition_reveals_nothing_about_a_hidden_article() -> None:
    path, etag = write()
    client_of(STAFF, staff=True).put(f"{path}/hidden", {"reason": "spam"}, JSON)
    status = client_of(OTHER).get(path).status_code
    assert status in (403, 404)
    assert client_of(OTHER).put(f"{path}/likes/me", headers={"If-Match": etag}).status_code == status


@on_sqlite
def test_the_retry_of_a_decision_succeeds_although_it_has_raised_the_version() -> None:
    path, etag = write()
    hide = partial(client_of(STAFF, staff=True).put, f"{path}/hidden", {"reason": "spam"}, JSON, headers={"If-Match": etag})
    assert [hide().status_code, hide().status_code] == [200, 200]
