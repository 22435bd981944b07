"""Paths of saved posts."""

from django.urls import path

from board_web.saved import views

urlpatterns = [
    path("saved", views.show),
    path("a/<id:article_id>/save", views.save),
]
