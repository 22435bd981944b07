"""The URL patterns of the article service. `declare` sets who may use a route, and the converter `id` accepts a 64-bit id."""

from board_rules.decisions.api import DecisionsView
from board_rules.reading.routes import Rule, declare, may_read_post
from django.urls import path, register_converter
from servicekit.outbox.report_api import OutboxView
from servicekit.rest.fields import IdConverter

from article.api import articles, audiences, boards, cursors, likers, moderation, polls, slices, writers

register_converter(IdConverter, "id")

# Rules: OPEN is for everybody, POSTS shows only the boards that the caller may read, OWN needs a login, STAFF needs staff.
urlpatterns = [
    path("v1/boards", declare(Rule.POSTS, boards.BoardsView.as_view())),
    path("v1/boards/<id:board_id>", declare(Rule.STAFF, boards.BoardView.as_view())),
    path("v1/articles", declare(Rule.POSTS, articles.ArticlesView.as_view())),
    path("v1/articles/states", declare(Rule.POSTS, articles.StatesView.as_view())),
    path("v1/articles/cursors", declare(Rule.POSTS, cursors.CursorsView.as_view())),
    path("v1/articles/slice", declare(Rule.POSTS, slices.SliceView.as_view())),
    path("v1/articles/total", declare(Rule.POSTS, slices.TotalView.as_view())),
    path("v1/articles/gone", declare(Rule.POSTS, slices.GoneView.as_view())),
    path("v1/articles/access", declare(Rule.POSTS, articles.AccessView.as_view())),
    path("v1/articles/<id:article_id>", declare(Rule.POSTS, articles.ArticleView.as_view())),
    path("v1/articles/<id:article_id>/text", declare(Rule.OWN, articles.TextView.as_view())),
    path("v1/articles/<id:article_id>/hidden", declare(Rule.STAFF, moderation.HiddenView.as_view())),
    path("v1/articles/<id:article_id>/locked", declare(Rule.STAFF, moderation.LockedView.as_view())),
    path("v1/articles/<id:article_id>/pinned", declare(Rule.STAFF, moderation.PinnedView.as_view())),
    path("v1/articles/<id:article_id>/board", declare(Rule.STAFF, moderation.MoveView.as_view())),
    path("v1/articles/<id:article_id>/likes", declare(Rule.POSTS, articles.LikesView.as_view())),
    path("v1/articles/<id:article_id>/likes/me", declare(Rule.POSTS, articles.MyLikeView.as_view())),
    path("v1/articles/<id:article_id>/poll", declare(Rule.POSTS, polls.PollView.as_view())),
    path("v1/articles/<id:article_id>/votes/me", declare(Rule.POSTS, polls.MyVoteView.as_view())),
    path("v1/writers/<id:writer_id>/articles", declare(Rule.OWN, writers.ArticlesView.as_view())),
    path("v1/writers/<id:writer_id>/likes", declare(Rule.OWN, writers.LikesView.as_view())),
    path("v1/writers/<id:writer_id>/votes", declare(Rule.OWN, writers.VotesView.as_view())),
    path("v1/reading", declare(Rule.OPEN, audiences.PolicyView.as_view())),
    path("v1/reading/articles", declare(Rule.OPEN, audiences.AudiencesView.as_view())),
    path("v1/decisions", declare(Rule.POSTS, DecisionsView.as_view())),
    path("v1/internal/articles/<id:article_id>/likers", declare(Rule.STAFF, likers.LikersView.as_view())),
    path("v1/outbox", declare(Rule.OPEN, OutboxView.as_view(may_read=may_read_post))),
]
