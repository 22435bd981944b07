"""Paths of the REST API."""

from django.urls import path

from board_web.site import api

app_name = "site"
urlpatterns = [path("v1/site", api.SiteView.as_view(), name="site")]
