"""Paths of pictures."""

from django.urls import path

from board_web.pictures import api, views

urlpatterns = [
    path("pictures", views.add),
    path("pictures/<str:name>", views.show),
    path("v1/pictures", api.PicturesView.as_view()),
    path("v1/pictures/<slug:picture_id>", api.PictureView.as_view()),
]
