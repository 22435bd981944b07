"""Paths of the pages."""

from django.urls import path

from board_web.pages.views import accounts, admission, articles, comments, lists, preferences, search

urlpatterns = [
    path("", lists.home),
    path("popular", lists.popular),
    path("popular/<str:day>", lists.popular),
    path("search", search.show),
    path("b/<slug:slug>", lists.show_board),
    path("b/<slug:slug>/new", articles.write),
    path("u/<str:name>", lists.show_person),
    path("u/<str:name>/comments", lists.show_comments_of),
    path("a/<id:article_id>", articles.show),
    path("a/<id:article_id>/edit", articles.edit),
    path("a/<id:article_id>/delete", articles.delete),
    path("a/<id:article_id>/like", articles.like),
    path("a/<id:article_id>/comments", comments.write),
    path("a/<id:article_id>/comments/new", comments.show_new),
    path("a/<id:article_id>/comments/latest", comments.show_latest),
    path("c/<id:comment_id>", comments.show),
    path("c/<id:comment_id>/before", comments.show_before),
    path("c/<id:comment_id>/below/<id:parent_id>", comments.show_below),
    path("c/<id:comment_id>/reply", comments.reply),
    path("c/<id:comment_id>/edit", comments.edit),
    path("c/<id:comment_id>/delete", comments.delete),
    path("signup", accounts.sign_up),
    path("mod/sign-up", admission.show),
    path("mod/sign-up/invitations", admission.invite),
    path("mod/sign-up/invitations/<id:invitation_id>/revoke", admission.revoke),
    path("login", accounts.log_in),
    path("logout", accounts.log_out),
    path("settings", preferences.show),
    path("settings/password", accounts.change_password),
    path("preferences", preferences.choose),
]
