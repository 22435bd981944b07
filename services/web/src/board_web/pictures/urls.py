"""Paths of pictures."""

from django.urls import path

from board_web.pictures import api, views

app_name = "pictures"
urlpatterns = [
    path("pictures", views.add, name="add"),
    path("pictures/<str:name>", views.show, name="picture"),
    path("v1/pictures", api.PicturesView.as_view(), name="api-pictures"),
    path("v1/pictures/<slug:picture_id>", api.PictureView.as_view(), name="api-picture"),
]
