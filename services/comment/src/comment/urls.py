"""The URL patterns of the comment service. `declare` sets who may use a route, and the converter `id` accepts a 64-bit id."""

from board_rules.decisions.api import DecisionsView
from board_rules.reading.routes import Rule, declare, may_read_post
from django.urls import path, register_converter
from servicekit.outbox.report_api import OutboxView
from servicekit.rest.fields import IdConverter

from comment.api import closing, comments, moderation, new_counts, writers

register_converter(IdConverter, "id")

# Rules: OPEN is for everybody, POSTS shows only the boards that the caller may read, and STAFF needs staff.
urlpatterns = [
    path("v1/comments", declare(Rule.POSTS, comments.CommentsView.as_view())),
    path("v1/comments/states", declare(Rule.POSTS, comments.StatesView.as_view())),
    path("v1/comments/<id:comment_id>", declare(Rule.POSTS, comments.CommentView.as_view())),
    path("v1/comments/<id:comment_id>/hidden", declare(Rule.STAFF, moderation.HiddenView.as_view())),
    path("v1/comments/<id:comment_id>/place", declare(Rule.POSTS, comments.PlaceView.as_view())),
    path("v1/writers/<id:writer_id>/comments", declare(Rule.POSTS, writers.CommentsView.as_view())),
    path("v1/articles/<id:article_id>/comment-count", declare(Rule.POSTS, comments.CountView.as_view())),
    path("v1/articles/<id:article_id>/first-comment", declare(Rule.POSTS, comments.FirstView.as_view())),
    path("v1/articles/<id:article_id>/last-comment", declare(Rule.POSTS, comments.LastView.as_view())),
    path("v1/comment-counts", declare(Rule.POSTS, comments.CountsView.as_view())),
    path("v1/comment-counts/new", declare(Rule.POSTS, new_counts.NewCountsView.as_view())),
    path("v1/decisions", declare(Rule.POSTS, DecisionsView.as_view())),
    path("v1/internal/articles/<id:article_id>/closed", declare(Rule.STAFF, closing.ClosedView.as_view())),
    path("v1/internal/comment-counts/new", declare(Rule.POSTS, new_counts.MemberCountsView.as_view())),
    path("v1/outbox", declare(Rule.OPEN, OutboxView.as_view(may_read=may_read_post))),
]
