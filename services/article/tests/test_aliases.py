"""Names that have moved since a release still work under their former import paths."""

import pytest
from article import api, moderation_api, services
from servicekit.rest.identity import Caller

STAFF = Caller(1, "staff", is_staff=True)


def test_former_article_hide_hides_with_a_reason_and_restores_without_one(database: object) -> None:
    """`services.article_hide` has moved to `moderation`. Without the flag `hidden`, the reason decides what it does."""
    article = services.article_create(board_id=1, title="제목", content="", by=STAFF)
    assert services.article_hide(article_id=article.id, by=STAFF, reason="spam").hidden_reason == "spam"
    assert services.article_hide(article_id=article.id, by=STAFF, reason="").hidden_reason == ""


def test_hidden_view_and_its_serializer_are_still_found_in_api() -> None:
    assert (api.HiddenView, api.HideInput) == (moderation_api.HiddenView, moderation_api.HideInput)
    with pytest.raises(AttributeError, match="NoSuchView"):
        _ = api.NoSuchView
