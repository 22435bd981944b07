"""The Django app of the article service, which owns boards, articles and likes."""

from typing import TYPE_CHECKING, Any

from django.db.models.signals import post_migrate
from servicekit.app_config import ServiceConfig

if TYPE_CHECKING:
    from servicekit.worker.processes import Component


def make_backfill() -> "Component":
    from article.upkeep import poll_backfill

    return poll_backfill.make_backfill()


def store_audience(*, apps: Any = None, **signal: Any) -> None:
    """Handle post_migrate, which fires at every start. The other services thus learn of a closed site before article serves."""
    from article import audiences

    # `migrate` may have stopped at an earlier migration, so that the table lacks columns.
    if apps is not None and any(
        model._meta.db_table == "article_site" and hasattr(model, "origin") for model in apps.get_models()
    ):
        audiences.store_environment()


class ArticleConfig(ServiceConfig):
    name = "article"
    worker_components = (make_backfill,)  # Factories of what `manage.py worker` runs.

    def ready(self) -> None:
        post_migrate.connect(store_audience, sender=self)
