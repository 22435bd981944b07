"""Paths of the sample service."""

from django.urls import path, register_converter
from servicekit.rest.fields import IdConverter

from sample_service import api

register_converter(IdConverter, "id")

urlpatterns = [
    path("v1/things", api.ThingsView.as_view()),
    path("v1/things/<id:thing_id>", api.ThingView.as_view()),
    path("v1/me", api.MeView.as_view()),
    path("v1/slow", api.SlowView.as_view()),
]
