"""The URL patterns of read-view, the service that lists posts (articles). `declare` sets who may use a route.

Rule.POSTS admits whoever may read the site, to their boards only. "comparison" reports the last check of this service's data
against its sources, and "replays" processes a failed Kafka record again.
"""

from board_rules.reading.routes import Rule, declare
from django.urls import path, register_converter
from servicekit.consuming.replay_api import ReplaysView
from servicekit.projections.report_api import ComparisonView
from servicekit.rest.fields import IdConverter

from read_view import api

register_converter(IdConverter, "id")  # Accepts a 64-bit id.

urlpatterns = [
    path("v1/articles", declare(Rule.POSTS, api.ArticlesView.as_view())),
    path("v1/articles/<id:article_id>", declare(Rule.POSTS, api.ArticleView.as_view())),
    path("v1/writers/<id:writer_id>/articles", declare(Rule.POSTS, api.WriterView.as_view())),
    path("v1/comparison", declare(Rule.OPEN, ComparisonView.as_view())),
    path("v1/replays", declare(Rule.STAFF, ReplaysView.as_view())),
]
