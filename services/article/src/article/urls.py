"""The URL patterns of the article service. `declare` sets who may use a route, and the converter `id` accepts a 64-bit id."""

from board_rules.decisions.api import DecisionsView
from board_rules.reading.routes import Rule, declare, may_read_post
from django.urls import path, register_converter
from servicekit.outbox.report_api import OutboxView
from servicekit.rest.fields import IdConverter

from article import api, audiences_api, boards_api, cursors_api, moderation_api, polls_api, slices_api, writers_api

register_converter(IdConverter, "id")

# Rules: OPEN is for everybody, POSTS shows only the boards that the caller may read, OWN needs a login, STAFF needs staff.
urlpatterns = [
    path("v1/boards", declare(Rule.POSTS, api.BoardsView.as_view())),
    path("v1/boards/<id:board_id>", declare(Rule.STAFF, boards_api.BoardView.as_view())),
    path("v1/articles", declare(Rule.POSTS, api.ArticlesView.as_view())),
    path("v1/articles/states", declare(Rule.POSTS, api.StatesView.as_view())),
    path("v1/articles/cursors", declare(Rule.POSTS, cursors_api.CursorsView.as_view())),
    path("v1/articles/slice", declare(Rule.POSTS, slices_api.SliceView.as_view())),
    path("v1/articles/total", declare(Rule.POSTS, slices_api.TotalView.as_view())),
    path("v1/articles/gone", declare(Rule.POSTS, slices_api.GoneView.as_view())),
    path("v1/articles/access", declare(Rule.POSTS, api.AccessView.as_view())),
    path("v1/articles/<id:article_id>", declare(Rule.POSTS, api.ArticleView.as_view())),
    path("v1/articles/<id:article_id>/text", declare(Rule.OWN, api.TextView.as_view())),
    path("v1/articles/<id:article_id>/hidden", declare(Rule.STAFF, moderation_api.HiddenView.as_view())),
    path("v1/articles/<id:article_id>/locked", declare(Rule.STAFF, moderation_api.LockedView.as_view())),
    path("v1/articles/<id:article_id>/pinned", declare(Rule.STAFF, moderation_api.PinnedView.as_view())),
    path("v1/articles/<id:article_id>/board", declare(Rule.STAFF, moderation_api.MoveView.as_view())),
    path("v1/articles/<id:article_id>/likes", declare(Rule.POSTS, api.LikesView.as_view())),
    path("v1/articles/<id:article_id>/likes/me", declare(Rule.POSTS, api.MyLikeView.as_view())),
    path("v1/articles/<id:article_id>/likes/<id:user_id>", declare(Rule.POSTS, api.UserLikeView.as_view())),
    path("v1/articles/<id:article_id>/poll", declare(Rule.POSTS, polls_api.PollView.as_view())),
    path("v1/articles/<id:article_id>/votes/me", declare(Rule.POSTS, polls_api.MyVoteView.as_view())),
    path("v1/writers/<id:writer_id>/articles", declare(Rule.OWN, writers_api.ArticlesView.as_view())),
    path("v1/writers/<id:writer_id>/likes", declare(Rule.OWN, writers_api.LikesView.as_view())),
    path("v1/writers/<id:writer_id>/votes", declare(Rule.OWN, writers_api.VotesView.as_view())),
    path("v1/reading", declare(Rule.OPEN, audiences_api.PolicyView.as_view())),
    path("v1/reading/articles", declare(Rule.OPEN, audiences_api.AudiencesView.as_view())),
    path("v1/decisions", declare(Rule.POSTS, DecisionsView.as_view())),
    path("v1/outbox", declare(Rule.OPEN, OutboxView.as_view(may_read=may_read_post))),
]
