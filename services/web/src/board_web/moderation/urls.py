"""Paths of moderation."""

from django.urls import path

from board_web.moderation.models import Kind
from board_web.moderation.views import accounts, boards, copies, members, modlog, site, staff

urlpatterns = [
    path("rules", site.show_rules),
    path("report/article/<id:subject_id>", members.report, {"kind": Kind.ARTICLE}),
    path("report/comment/<id:subject_id>", members.report, {"kind": Kind.COMMENT}),
    path("u/<str:name>/block", members.block),
    path("settings/blocks", members.show_blocks),
    path("mod", staff.queue),
    path("mod/closed", copies.show_closed),
    path("mod/copy/<id:text_id>", copies.show),
    path("mod/article/<id:subject_id>", staff.decide, {"kind": Kind.ARTICLE}),
    path("mod/comment/<id:subject_id>", staff.decide, {"kind": Kind.COMMENT}),
    path("mod/article/<id:subject_id>/dismiss", staff.dismiss, {"kind": Kind.ARTICLE}),
    path("mod/comment/<id:subject_id>/dismiss", staff.dismiss, {"kind": Kind.COMMENT}),
    path("mod/u", accounts.find),
    path("mod/u/<str:name>", accounts.show),
    path("modlog", modlog.show),
    path("mod/site", site.edit),
    path("mod/boards", boards.show_all),
    path("mod/boards/<slug:slug>", boards.edit),
    path("mod/boards/<slug:slug>/position", boards.move),
]
