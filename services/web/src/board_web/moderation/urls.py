"""Paths of moderation."""

from django.urls import path

from board_web.moderation.models import Kind
from board_web.moderation.views import accounts, members, modlog, staff

urlpatterns = [
    path("report/article/<id:subject_id>", members.report, {"kind": Kind.ARTICLE}),
    path("report/comment/<id:subject_id>", members.report, {"kind": Kind.COMMENT}),
    path("u/<str:name>/block", members.block),
    path("settings/blocks", members.show_blocks),
    path("mod", staff.queue),
    path("mod/article/<id:subject_id>", staff.decide, {"kind": Kind.ARTICLE}),
    path("mod/comment/<id:subject_id>", staff.decide, {"kind": Kind.COMMENT}),
    path("mod/article/<id:subject_id>/dismiss", staff.dismiss, {"kind": Kind.ARTICLE}),
    path("mod/comment/<id:subject_id>/dismiss", staff.dismiss, {"kind": Kind.COMMENT}),
    path("mod/u", accounts.find),
    path("mod/u/<str:name>", accounts.show),
    path("modlog", modlog.show),
]
