"""Imports articles from another site, with the ids, times and likes that they had there.

The rows and events are the same as if the articles had been written here at those times. The REST API does not allow that; only
`manage.py import_articles` calls this module.
"""

from collections.abc import Iterable
from typing import Any

from board_events.fields import OPTIONAL_POST_TEXTS, POST_ATTRIBUTES
from rest_framework import serializers
from servicekit.ids import is_imported
from servicekit.outbox import publish_all, unit_of_work
from servicekit.rest.fields import IdField

from article import audiences, events
from article.api.serializers import ArticleCreateInput
from article.models import CONTENT_MAX, EMPTY_TITLE, TITLE_MAX, Article, Like, Tombstone


class LikeInput(serializers.Serializer[Any]):
    user_id = IdField()
    created_at = serializers.DateTimeField()


class ArticleInput(serializers.Serializer[Any]):
    """One article of an import. Lists are sorted by id, so a newer article needs a larger id."""

    id = IdField()
    board_id = IdField()
    title = serializers.CharField(max_length=TITLE_MAX)
    content = serializers.CharField(max_length=CONTENT_MAX, allow_blank=True, trim_whitespace=False)
    writer_id = IdField()
    created_at = serializers.DateTimeField()
    likes = LikeInput(many=True, required=False)
    is_emptied = serializers.BooleanField(default=False)

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if attrs["is_emptied"] and (attrs["title"], attrs["content"]) != (EMPTY_TITLE, ""):
            raise serializers.ValidationError({"is_emptied": f"an emptied article needs the title {EMPTY_TITLE} and no content"})
        return attrs

    def get_fields(self) -> dict[str, Any]:
        """Also accept the optional texts of a post, each up to the length of its column, and its attributes as the API does."""
        limits = {name: getattr(Article._meta.get_field(name), "max_length", None) for name in OPTIONAL_POST_TEXTS}
        texts = {name: serializers.CharField(max_length=size, allow_blank=True, required=False) for name, size in limits.items()}
        attributes = {name: ArticleCreateInput().get_fields()[name] for name in POST_ATTRIBUTES}
        return super().get_fields() | texts | attributes


def articles_import(records: Iterable[dict[str, Any]]) -> int:
    """Import all records in one transaction, and return their number.

    Raises ValidationError for an invalid record, and IntegrityError if an id is taken or a board does not exist. Nothing is
    imported then. An id of `./board import` is skipped if its article exists or was deleted.
    """
    serializer = ArticleInput()  # One serves all records, because building its fields costs more than a validation.
    validated_records = [serializer.run_validation(record) for record in records]
    articles, likes, new_events = [], [], []
    with unit_of_work():  # A transaction, in which `publish_all` saves the events to the outbox table.
        policy = audiences.policy()  # Who may read each board; the events carry that.
        imported_ids = [fields["id"] for fields in validated_records if is_imported(fields["id"])]
        known_ids = {*Article.objects.only("id").in_bulk(imported_ids), *Tombstone.objects.in_bulk(imported_ids)}
        for fields in validated_records:
            if fields["id"] in known_ids:
                continue
            article_likes = sorted(fields.pop("likes", []), key=lambda like: like["created_at"])
            article = Article(**fields, modified_at=fields["created_at"])
            new_events.append((events.created(article, policy.audience_of_board(article.board_id)), article.created_at))
            for like in article_likes:
                article.like_count += 1
                article.like_version += 1
                new_events.append((events.like_changed(article, like["user_id"], liked=True), like["created_at"]))
                likes.append(Like(article=article, **like))
            articles.append(article)
        publish_all(new_events)
        Article.objects.bulk_create(articles)
        Like.objects.bulk_create(likes)
    return len(articles)
