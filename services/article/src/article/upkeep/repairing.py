"""Corrects the articles of an earlier `./board import`, unless members or staff have changed them.

The import decides from a listing that may be minutes old, so each condition is checked again under the article's row lock.
"""

from collections.abc import Iterable, Iterator
from typing import Any

from board_events.fields import POST_TEXTS
from django.conf import settings
from rest_framework import serializers
from servicekit.outbox import publish, unit_of_work
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.problems import Unavailable
from servicekit.upkeep.importing import BATCH, RepairSerializer, StoredText, has_imported_id

from article import audiences, events
from article.models import CONTENT_MAX, TITLE_MAX, Article
from article.services import erase

_neighbours = Neighbours(1, timeout=10.0, as_service=True)


class RepairInput(RepairSerializer):
    """The right values of an article, or `remove` for one that has been imported again as a comment."""

    title = serializers.CharField(max_length=TITLE_MAX, required=False)
    content = serializers.CharField(max_length=CONTENT_MAX, allow_blank=True, trim_whitespace=False, required=False)


def imported_texts() -> Iterator[StoredText]:
    articles = Article.objects.filter(has_imported_id("id"))
    return map(_stored_text, articles.iterator(BATCH))


def _stored_text(article: Article) -> StoredText:
    return StoredText(
        id=article.id,
        writer_id=article.writer_id,
        content=article.content,
        board_id=article.board_id,
        is_edited=article.modified_at != article.created_at,
        is_liked=article.like_count > 0,
        is_moderated=bool(article.hidden_reason) or article.locked or article.pinned,
    )


def articles_repair(records: Iterable[dict[str, Any]]) -> int:
    """Apply the records, and return how many articles were corrected. Raises ValidationError or Unavailable."""
    serializer = RepairInput(data=list(records), many=True)
    serializer.is_valid(raise_exception=True)
    count = 0
    for fields in serializer.validated_data:
        article_id = fields.pop("id")
        if fields.pop("remove"):
            _remove(article_id)
        elif _correct(article_id, fields):
            count += 1
    return count


def _correct(article_id: int, fields: dict[str, Any]) -> bool:
    """`modified_at` stays, because a repair is not its author's edit: no page says "edited", and no mention notifies."""
    with unit_of_work():
        article = Article.objects.select_for_update().filter(id=article_id).first()
        if article is None or _stored_text(article).is_edited:
            return False
        if all(getattr(article, name) == value for name, value in fields.items()):
            return False
        if any(getattr(article, name) != fields[name] for name in fields.keys() & POST_TEXTS):
            article.is_emptied = False  # It was imported as emptied, and now the archive has a text for it.
        for name, value in fields.items():
            setattr(article, name, value)
        article.version += 1
        article.save()
        publish(events.updated(article, audiences.of_article(article)))
    return True


def _remove(article_id: int) -> None:
    """Delete the article, unless it has comments or somebody has touched it. A concurrent comment keeps it, or is refused."""
    articles = Article.objects.filter(id=article_id)
    if not any(map(_is_untouched, articles)):  # The thread of an article that stays must not be closed.
        return
    thread = _neighbours.put(f"{settings.COMMENT_URL}/v1/internal/articles/{article_id}/closed")
    if thread is None:
        raise Unavailable("the comment service cannot close a thread; repeat the import when it has been upgraded")
    if not thread["is_closed"]:
        return
    with unit_of_work():
        article = articles.select_for_update().first()
        if article is not None and _is_untouched(article):
            erase(article)


def _is_untouched(article: Article) -> bool:
    text = _stored_text(article)
    return not (text.is_edited or text.is_liked or text.is_moderated)
