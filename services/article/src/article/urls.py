"""The URL patterns of the article service. The converter `id` accepts a 64-bit id."""

from board_rules.decisions.api import DecisionsView
from django.urls import path, register_converter
from servicekit.outbox.report_api import OutboxView
from servicekit.rest.fields import IdConverter

from article import api, boards_api, cursors_api, moderation_api, slices_api, writers_api

register_converter(IdConverter, "id")

urlpatterns = [
    path("v1/boards", api.BoardsView.as_view()),
    path("v1/boards/<id:board_id>", boards_api.BoardView.as_view()),
    path("v1/articles", api.ArticlesView.as_view()),
    path("v1/articles/states", api.StatesView.as_view()),
    path("v1/articles/cursors", cursors_api.CursorsView.as_view()),
    path("v1/articles/slice", slices_api.SliceView.as_view()),
    path("v1/articles/total", slices_api.TotalView.as_view()),
    path("v1/articles/gone", slices_api.GoneView.as_view()),
    path("v1/articles/access", api.AccessView.as_view()),
    path("v1/articles/<id:article_id>", api.ArticleView.as_view()),
    path("v1/articles/<id:article_id>/text", api.TextView.as_view()),
    path("v1/articles/<id:article_id>/hidden", moderation_api.HiddenView.as_view()),
    path("v1/articles/<id:article_id>/locked", moderation_api.LockedView.as_view()),
    path("v1/articles/<id:article_id>/pinned", moderation_api.PinnedView.as_view()),
    path("v1/articles/<id:article_id>/board", moderation_api.MoveView.as_view()),
    path("v1/articles/<id:article_id>/likes", api.LikesView.as_view()),
    path("v1/articles/<id:article_id>/likes/me", api.MyLikeView.as_view()),
    path("v1/articles/<id:article_id>/likes/<id:user_id>", api.UserLikeView.as_view()),
    path("v1/writers/<id:writer_id>/articles", writers_api.ArticlesView.as_view()),
    path("v1/writers/<id:writer_id>/likes", writers_api.LikesView.as_view()),
    path("v1/decisions", DecisionsView.as_view()),
    path("v1/outbox", OutboxView.as_view()),
]
