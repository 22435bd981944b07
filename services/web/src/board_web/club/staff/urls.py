"""URL routes of the staff area's overview, settings and system pages. `declare` attaches each route's access rule."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.club.staff import backups, imported_authors, inviting, overview, site_settings, system

app_name = "staff"
urlpatterns = [
    path("mod/overview", declare(Rule.STAFF, overview.show), name="overview"),
    path("mod/settings", declare(Rule.STAFF, site_settings.show), name="settings"),
    path("mod/list", declare(Rule.STAFF, inviting.upload), name="member-list"),
    path("mod/authors", declare(Rule.STAFF, imported_authors.show_all), name="authors"),
    path("mod/authors/<id:writer_id>", declare(Rule.STAFF, imported_authors.show), name="author"),
    path("mod/system", declare(Rule.STAFF, system.show), name="system"),
    path("mod/backup", declare(Rule.STAFF, backups.download), name="backup"),
]
