"""URL routes for password resets, names, mail, logged-in apps, data exports and account deletion.

`declare` attaches each route's access rule: OPEN is for everybody, OWN for a logged-in member's own data, and STAFF for staff.
"""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.club.personal import api
from board_web.club.personal.views import data, exports, logged_in_apps, names, passwords, second_factor
from board_web.forum.mail import views as mail

app_name = "personal"
urlpatterns = [
    path("forgot", declare(Rule.OPEN, passwords.forgot), name="forgot"),
    path("forgot/sent", declare(Rule.OPEN, passwords.sent), name="forgot-sent"),
    path("reset", declare(Rule.OPEN, passwords.reset), name="reset"),
    path("reset/done", declare(Rule.OPEN, passwords.done), name="reset-done"),
    path("reset/ended", declare(Rule.OPEN, passwords.ended), name="reset-ended"),
    path("mod/reset/<str:name>", declare(Rule.STAFF, passwords.hand_out), name="reset-link"),
    path("mod/mail", declare(Rule.STAFF, mail.change), name="mail-server"),
    path("mod/name/<int:user_id>", declare(Rule.STAFF, names.change_for), name="rename-other"),
    path("settings/name", declare(Rule.OWN, names.change), name="rename"),
    path("settings/name/seen", declare(Rule.OWN, names.dismiss_notice), name="name-seen"),
    path("settings/email", declare(Rule.OWN, data.change_email), name="change-email"),
    path("settings/mail", declare(Rule.OWN, mail.choose), name="mail"),
    path("mail/confirm", declare(Rule.OPEN, mail.confirm), name="confirm"),
    path("mail/unsubscribe", declare(Rule.OPEN, mail.unsubscribe), name="unsubscribe"),
    path("settings/second-factor", declare(Rule.OWN, second_factor.change), name="second-factor"),
    path("settings/apps", declare(Rule.OWN, logged_in_apps.manage), name="apps"),
    path("settings/data", declare(Rule.OWN, data.download), name="download"),
    path("settings/export", declare(Rule.OWN, exports.export), name="export"),
    path("settings/export/file", declare(Rule.OWN, exports.file), name="export-file"),
    path("settings/delete", declare(Rule.OWN, data.delete), name="delete"),
    path("mod/delete/<str:name>", declare(Rule.STAFF, data.delete_for), name="delete-other"),
    path("deleted", declare(Rule.OPEN, data.deleted), name="deleted"),
    path("v1/accounts/me", declare(Rule.OWN, api.AccountView.as_view()), name="api-account"),
    path("v1/accounts/me/name", declare(Rule.OWN, api.NameView.as_view()), name="api-name"),
    path("v1/accounts/me/password", declare(Rule.OWN, api.PasswordView.as_view()), name="api-password"),
    path("v1/accounts/me/data", declare(Rule.OWN, api.DataView.as_view()), name="api-data"),
    path("v1/accounts/me/deletion", declare(Rule.OWN, api.DeletionView.as_view()), name="api-deletion"),
]
