"""Paths of these pages, and of the download in the REST API."""

from django.urls import path

from board_web.personal import api
from board_web.personal.views import data, exports, passwords

app_name = "personal"
urlpatterns = [
    path("forgot", passwords.forgot, name="forgot"),
    path("forgot/sent", passwords.sent, name="forgot-sent"),
    path("reset", passwords.reset, name="reset"),
    path("reset/done", passwords.done, name="reset-done"),
    path("reset/ended", passwords.ended, name="reset-ended"),
    path("mod/reset/<str:name>", passwords.hand_out, name="reset-link"),
    path("settings/email", data.change_email, name="change-email"),
    path("settings/data", data.download, name="download"),
    path("settings/export", exports.export, name="export"),
    path("settings/export/file", exports.file, name="export-file"),
    path("settings/delete", data.delete, name="delete"),
    path("mod/delete/<str:name>", data.delete_for, name="delete-other"),
    path("deleted", data.deleted, name="deleted"),
    path("v1/accounts/me/data", api.DataView.as_view(), name="api-data"),
]
