"""Paths of the comment service."""

from board_rules.decisions.api import DecisionsView
from django.urls import path, register_converter
from servicekit.outbox.report_api import OutboxView
from servicekit.rest.fields import IdConverter

from comment import api, moderation_api, new_counts_api, writers_api

register_converter(IdConverter, "id")

urlpatterns = [
    path("v1/comments", api.CommentsView.as_view()),
    path("v1/comments/states", api.StatesView.as_view()),
    path("v1/comments/<id:comment_id>", api.CommentView.as_view()),
    path("v1/comments/<id:comment_id>/hidden", moderation_api.HiddenView.as_view()),
    path("v1/comments/<id:comment_id>/place", api.PlaceView.as_view()),
    path("v1/writers/<id:writer_id>/comments", writers_api.CommentsView.as_view()),
    path("v1/articles/<id:article_id>/comment-count", api.CountView.as_view()),
    path("v1/articles/<id:article_id>/first-comment", api.FirstView.as_view()),
    path("v1/articles/<id:article_id>/last-comment", api.LastView.as_view()),
    path("v1/comment-counts", api.CountsView.as_view()),
    path("v1/comment-counts/new", new_counts_api.NewCountsView.as_view()),
    path("v1/decisions", DecisionsView.as_view()),
    path("v1/outbox", OutboxView.as_view()),
]
