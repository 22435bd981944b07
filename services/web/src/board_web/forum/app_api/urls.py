"""URL routes of the REST API for apps. `declare` attaches the rule for who may access each route."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.forum.app_api import blocks, lists, members, read_marks, reports, saved, threads

app_name = "app_api"
urlpatterns = [
    path("v1/lists/popular", declare(Rule.POSTS, lists.PopularListView.as_view()), name="popular"),
    path("v1/lists/search", declare(Rule.POSTS, lists.SearchListView.as_view()), name="search"),
    path("v1/threads/<id:article_id>", declare(Rule.POSTS, threads.ThreadView.as_view()), name="thread"),
    path("v1/threads/<id:article_id>/read", declare(Rule.OWN, read_marks.ThreadReadView.as_view()), name="thread-read"),
    path("v1/members", declare(Rule.SITE, members.MembersView.as_view()), name="members"),
    path("v1/members/<id:user_id>", declare(Rule.SITE, members.ProfileView.as_view()), name="member"),
    path("v1/blocks", declare(Rule.OWN, blocks.BlocksView.as_view()), name="blocks"),
    path("v1/blocks/<id:user_id>", declare(Rule.OWN, blocks.BlockView.as_view()), name="block"),
    path("v1/reports", declare(Rule.OWN, reports.ReportsView.as_view()), name="reports"),
    path("v1/saved", declare(Rule.OWN, saved.SavedListView.as_view()), name="saved"),
    path("v1/saved/<id:article_id>", declare(Rule.OWN, saved.SavedPostView.as_view()), name="saved-post"),
]
