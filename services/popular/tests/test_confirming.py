"""Tests `board_rules.reading.confirming`, which needs a Django project, against a fake of the article service's states."""

from types import SimpleNamespace

import pytest
from board_rules.reading import confirming
from django.test import RequestFactory
from service_suite import bearer
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.problems import Unavailable


def test_only_rows_with_the_version_that_the_sender_may_read_are_confirmed(monkeypatch: pytest.MonkeyPatch) -> None:
    member, edited, deleted, private = bearer(7), 2, 3, PAGE_SIZE_MAX + 1

    def get(url: str, *, authorization: str | None, ids: str) -> dict[str, object]:
        assert len(ids.split(",")) <= PAGE_SIZE_MAX
        missing = {deleted} if authorization == member["Authorization"] else {deleted, private}
        return {"items": [{"id": key, "version": 1 + (int(key) == edited)} for key in ids.split(",") if int(key) not in missing]}

    monkeypatch.setattr(confirming._neighbours, "get", get)
    rows = [SimpleNamespace(id=number, version=1) for number in range(private, 0, -1)]
    for headers, left_out in ((member, {edited, deleted}), ({}, {edited, deleted, private})):
        request = RequestFactory().get("/", headers=headers)
        assert confirming.confirmed(request, rows) == [row for row in rows if row.id not in left_out]


def test_nothing_is_confirmed_without_the_article_service() -> None:
    with pytest.raises(Unavailable):
        confirming.confirmed(RequestFactory().get("/"), [SimpleNamespace(id=1, version=1)])
