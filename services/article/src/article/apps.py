"""The Django app of the article service, which owns boards, articles and likes."""

from django.apps import AppConfig


class ArticleConfig(AppConfig):
    name = "article"
