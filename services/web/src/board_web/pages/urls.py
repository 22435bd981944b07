"""Paths of the pages."""

from django.urls import path

from board_web.pages.views import accounts, admission, articles, comments, lists, preferences, search

app_name = "pages"
urlpatterns = [
    path("", lists.home, name="home"),
    path("popular", lists.popular, name="popular"),
    path("popular/<str:day>", lists.popular, name="popular-on-day"),
    path("search", search.show, name="search"),
    path("b/<slug:slug>", lists.show_board, name="board"),
    path("b/<slug:slug>/new", articles.write, name="write-article"),
    path("u/<str:name>", lists.show_person, name="person"),
    path("u/<str:name>/comments", lists.show_comments_of, name="person-comments"),
    path("a/<id:article_id>", articles.show, name="article"),
    path("a/<id:article_id>/edit", articles.edit, name="edit-article"),
    path("a/<id:article_id>/delete", articles.delete, name="delete-article"),
    path("a/<id:article_id>/like", articles.like, name="like"),
    path("a/<id:article_id>/comments", comments.write, name="write-comment"),
    path("a/<id:article_id>/comments/new", comments.show_new, name="new-comments"),
    path("a/<id:article_id>/comments/latest", comments.show_latest, name="latest-comment"),
    path("c/<id:comment_id>", comments.show, name="comment"),
    path("c/<id:comment_id>/before", comments.show_before, name="comment-before"),
    path("c/<id:comment_id>/below/<id:parent_id>", comments.show_below, name="comment-below"),
    path("c/<id:comment_id>/reply", comments.reply, name="reply"),
    path("c/<id:comment_id>/edit", comments.edit, name="edit-comment"),
    path("c/<id:comment_id>/delete", comments.delete, name="delete-comment"),
    path("signup", accounts.sign_up, name="sign-up"),
    path("mod/sign-up", admission.show, name="admission"),
    path("mod/sign-up/invitations", admission.invite, name="invite"),
    path("mod/sign-up/invitations/<id:invitation_id>/revoke", admission.revoke, name="revoke-invitation"),
    path("login", accounts.log_in, name="log-in"),
    path("logout", accounts.log_out, name="log-out"),
    path("settings", preferences.show, name="settings"),
    path("settings/password", accounts.change_password, name="change-password"),
    path("preferences", preferences.choose, name="preferences"),
]
