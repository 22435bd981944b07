"""Paths of saved posts."""

from django.urls import path

from board_web.saved import views

app_name = "saved"
urlpatterns = [
    path("saved", views.show, name="list"),
    path("a/<id:article_id>/save", views.save, name="save"),
]
