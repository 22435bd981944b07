"""Released names are still found at their former places."""

import pytest
from article import api, moderation_api, services
from servicekit.rest.identity import Caller

STAFF = Caller(1, "staff", is_staff=True)


def test_an_article_is_hidden_by_a_reason_and_shown_by_an_empty_one(database: object) -> None:
    article = services.article_create(board_id=1, title="제목", content="", by=STAFF)
    assert services.article_hide(article_id=article.id, by=STAFF, reason="spam").hidden_reason == "spam"
    assert services.article_hide(article_id=article.id, by=STAFF, reason="").hidden_reason == ""


def test_the_view_and_its_input() -> None:
    assert (api.HiddenView, api.HideInput) == (moderation_api.HiddenView, moderation_api.HideInput)
    with pytest.raises(AttributeError, match="NoSuchView"):
        _ = api.NoSuchView
