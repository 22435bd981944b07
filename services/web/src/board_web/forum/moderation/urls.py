"""URL routes of moderation. `declare` attaches the rule for who may access each route."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.forum.moderation.models import Kind
from board_web.forum.moderation.views import accounts, boards, copies, modlog, reading, reporting, site, staff

app_name = "moderation"
urlpatterns = [
    path("rules", declare(Rule.OPEN, site.show_rules), name="rules"),
    path("report/article/<id:subject_id>", declare(Rule.OWN, reporting.report), {"kind": Kind.ARTICLE}, name="report-article"),
    path("report/comment/<id:subject_id>", declare(Rule.OWN, reporting.report), {"kind": Kind.COMMENT}, name="report-comment"),
    path("mod", declare(Rule.STAFF, staff.queue), name="queue"),
    path("mod/closed", declare(Rule.STAFF, copies.show_closed), name="closed"),
    path("mod/copy/<id:text_id>", declare(Rule.STAFF, copies.show), name="copy"),
    path("mod/article/<id:subject_id>", declare(Rule.STAFF, staff.decide), {"kind": Kind.ARTICLE}, name="article"),
    path("mod/comment/<id:subject_id>", declare(Rule.STAFF, staff.decide), {"kind": Kind.COMMENT}, name="comment"),
    path(
        "mod/article/<id:subject_id>/dismiss", declare(Rule.STAFF, staff.dismiss), {"kind": Kind.ARTICLE}, name="dismiss-article"
    ),
    path(
        "mod/comment/<id:subject_id>/dismiss", declare(Rule.STAFF, staff.dismiss), {"kind": Kind.COMMENT}, name="dismiss-comment"
    ),
    path("mod/u", declare(Rule.STAFF, accounts.find), name="accounts"),
    path("mod/u/<str:name>", declare(Rule.STAFF, accounts.show), name="account"),
    path("modlog", declare(Rule.POSTS, modlog.show), name="log"),
    path("mod/site", declare(Rule.STAFF, site.edit), name="site"),
    path("mod/reading", declare(Rule.STAFF, reading.edit), name="reading"),
    path("mod/strangers", declare(Rule.STAFF, reading.answer), name="strangers"),
    path("mod/boards", declare(Rule.STAFF, boards.show_all), name="boards"),
    path("mod/boards/<slug:slug>", declare(Rule.STAFF, boards.edit), name="board"),
    path("mod/boards/<slug:slug>/position", declare(Rule.STAFF, boards.move), name="move-board"),
]
