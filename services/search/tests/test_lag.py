"""What a current index serves once the article and comment services have noted changes, and then gone down."""

import pytest
from django.test import Client
from noted_versions import Notes, notes
from private_reading import reading

__all__ = ["notes", "reading"]


@pytest.mark.usefixtures("reading")
@pytest.mark.parametrize("is_relay_behind", [False, True])
def test_noted_texts_stay_away_without_the_owners(
    index, notes: Notes, monkeypatch: pytest.MonkeyPatch, is_relay_behind: bool
) -> None:
    monkeypatch.setattr("board_rules.reading.lag.is_relay_behind", lambda owner: is_relay_behind)
    kept, edited = index.write("댓글"), index.write("댓글")
    index.take(kept.comment(), kept.comment(), edited.comment())
    assert len(index.found("댓글")) == 5
    notes.add("article.updated", edited.article_id, 99)
    assert set(index.found("댓글")) == {kept.article_id, "1001", "1002"}  # The third would show its article's former title.
    notes.add("comment.deleted", "1002", 99)
    assert index.found("댓글") == [kept.article_id, "1001"]

    notes.has_gap = True
    assert Client().get("/v1/search", {"q": "댓글"}).status_code == 503
