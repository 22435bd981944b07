"""URL routes of the main pages. `declare` attaches the rule for who may access each route."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.forum.pages import api
from board_web.forum.pages.views import accounts, admission, articles, comments, lists, polls, preferences, search, set_up

app_name = "pages"
urlpatterns = [
    path("", declare(Rule.POSTS, lists.home), name="home"),
    path("popular", declare(Rule.POSTS, lists.popular), name="popular"),
    path("popular/<str:day>", declare(Rule.POSTS, lists.popular), name="popular-on-day"),
    path("search", declare(Rule.POSTS, search.show), name="search"),
    path("b/<slug:slug>", declare(Rule.POSTS, lists.show_board), name="board"),
    path("b/<slug:slug>/new", declare(Rule.OWN, articles.write), name="write-article"),
    path("u/<str:name>", declare(Rule.POSTS, lists.show_person), name="person"),
    path("u/<str:name>/comments", declare(Rule.POSTS, lists.show_comments_of), name="person-comments"),
    path("a/<id:article_id>", declare(Rule.POSTS, articles.show), name="article"),
    path("a/<id:article_id>/edit", declare(Rule.OWN, articles.edit), name="edit-article"),
    path("a/<id:article_id>/delete", declare(Rule.OWN, articles.delete), name="delete-article"),
    path("a/<id:article_id>/like", declare(Rule.OWN, articles.like), name="like"),
    path("a/<id:article_id>/vote", declare(Rule.OWN, polls.vote), name="vote"),
    path("a/<id:article_id>/votes.csv", declare(Rule.OWN, polls.attendance), name="attendance"),
    path("a/<id:article_id>/comments", declare(Rule.OWN, comments.write), name="write-comment"),
    path("a/<id:article_id>/comments/new", declare(Rule.POSTS, comments.show_new), name="new-comments"),
    path("a/<id:article_id>/comments/latest", declare(Rule.POSTS, comments.show_latest), name="latest-comment"),
    path("c/<id:comment_id>", declare(Rule.POSTS, comments.show), name="comment"),
    path("c/<id:comment_id>/before", declare(Rule.POSTS, comments.show_before), name="comment-before"),
    path("c/<id:comment_id>/below/<id:parent_id>", declare(Rule.POSTS, comments.show_below), name="comment-below"),
    path("c/<id:comment_id>/reply", declare(Rule.OWN, comments.reply), name="reply"),
    path("c/<id:comment_id>/edit", declare(Rule.OWN, comments.edit), name="edit-comment"),
    path("c/<id:comment_id>/delete", declare(Rule.OWN, comments.delete), name="delete-comment"),
    path("signup", declare(Rule.OPEN, accounts.sign_up), name="sign-up"),
    path("setup", declare(Rule.OPEN, set_up.show), name="set-up"),
    path("mod/sign-up", declare(Rule.STAFF, admission.show), name="admission"),
    path("mod/sign-up/invitations", declare(Rule.STAFF, admission.invite), name="invite"),
    path("mod/sign-up/invitations/<id:invitation_id>/revoke", declare(Rule.STAFF, admission.revoke), name="revoke-invitation"),
    path("login", declare(Rule.OPEN, accounts.log_in), name="log-in"),
    path("logout", declare(Rule.OPEN, accounts.log_out), name="log-out"),
    path("settings", declare(Rule.OPEN, preferences.show), name="settings"),
    path("settings/password", declare(Rule.OWN, accounts.change_password), name="change-password"),
    path("preferences", declare(Rule.OPEN, preferences.choose), name="preferences"),
    path("v1/home", declare(Rule.POSTS, api.HomeView.as_view()), name="api-home"),
    path("v1/articles/<id:article_id>/views", declare(Rule.POSTS, api.ViewsView.as_view()), name="api-views"),
]
