"""The Django app of the article service, which owns boards, articles and likes."""

from typing import TYPE_CHECKING

from servicekit.app_config import ServiceConfig

if TYPE_CHECKING:
    from servicekit.runtime.processes import Component


def make_backfill() -> "Component":
    from article.upkeep import poll_backfill

    return poll_backfill.make_backfill()


class ArticleConfig(ServiceConfig):
    name = "article"
    worker_components = (make_backfill,)  # Factories of what `manage.py worker` runs.
