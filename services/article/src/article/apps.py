"""The Django app of the article service, which owns boards, articles and likes."""

from django.apps import AppConfig


class ArticleConfig(AppConfig):
    name = "article"
    worker_components = ("article.upkeep.poll_backfill.make_backfill",)  # Factories of what `manage.py worker` runs.
