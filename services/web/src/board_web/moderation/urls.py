"""Paths of moderation."""

from django.urls import path

from board_web.moderation.models import Kind
from board_web.moderation.views import accounts, boards, copies, members, modlog, site, staff

app_name = "moderation"
urlpatterns = [
    path("rules", site.show_rules, name="rules"),
    path("report/article/<id:subject_id>", members.report, {"kind": Kind.ARTICLE}, name="report-article"),
    path("report/comment/<id:subject_id>", members.report, {"kind": Kind.COMMENT}, name="report-comment"),
    path("u/<str:name>/block", members.block, name="block"),
    path("settings/blocks", members.show_blocks, name="blocks"),
    path("mod", staff.queue, name="queue"),
    path("mod/closed", copies.show_closed, name="closed"),
    path("mod/copy/<id:text_id>", copies.show, name="copy"),
    path("mod/article/<id:subject_id>", staff.decide, {"kind": Kind.ARTICLE}, name="article"),
    path("mod/comment/<id:subject_id>", staff.decide, {"kind": Kind.COMMENT}, name="comment"),
    path("mod/article/<id:subject_id>/dismiss", staff.dismiss, {"kind": Kind.ARTICLE}, name="dismiss-article"),
    path("mod/comment/<id:subject_id>/dismiss", staff.dismiss, {"kind": Kind.COMMENT}, name="dismiss-comment"),
    path("mod/u", accounts.find, name="accounts"),
    path("mod/u/<str:name>", accounts.show, name="account"),
    path("modlog", modlog.show, name="log"),
    path("mod/site", site.edit, name="site"),
    path("mod/boards", boards.show_all, name="boards"),
    path("mod/boards/<slug:slug>", boards.edit, name="board"),
    path("mod/boards/<slug:slug>/position", boards.move, name="move-board"),
]
