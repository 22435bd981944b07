"""Paths of these pages, and of the download in the REST API."""

from django.urls import path

from board_web.personal import api
from board_web.personal.views import data, exports, passwords

urlpatterns = [
    path("forgot", passwords.forgot),
    path("forgot/sent", passwords.sent),
    path("reset", passwords.reset),
    path("reset/done", passwords.done),
    path("reset/ended", passwords.ended),
    path("mod/reset/<str:name>", passwords.hand_out),
    path("settings/email", data.change_email),
    path("settings/data", data.download),
    path("settings/export", exports.export),
    path("settings/export/file", exports.file),
    path("settings/delete", data.delete),
    path("mod/delete/<str:name>", data.delete_for),
    path("deleted", data.deleted),
    path("v1/accounts/me/data", api.DataView.as_view()),
]
