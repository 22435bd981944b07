"""The URL patterns of read-view. `declare` sets who may use a route, and the converter `id` accepts a 64-bit id."""

from board_rules.reading.routes import Rule, declare
from django.urls import path, register_converter
from servicekit.consuming.replay_api import ReplaysView
from servicekit.consuming.report_api import ComparisonView
from servicekit.rest.fields import IdConverter

from read_view import api

register_converter(IdConverter, "id")

urlpatterns = [
    path("v1/articles", declare(Rule.POSTS, api.ArticlesView.as_view())),
    path("v1/articles/<id:article_id>", declare(Rule.POSTS, api.ArticleView.as_view())),
    path("v1/writers/<id:writer_id>/articles", declare(Rule.POSTS, api.WriterView.as_view())),
    path("v1/comparison", declare(Rule.OPEN, ComparisonView.as_view())),
    path("v1/replays", declare(Rule.STAFF, ReplaysView.as_view())),
]
