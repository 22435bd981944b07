"""The URL patterns of the notification service. `declare` marks a route as for a member's OWN data, or as for STAFF."""

from board_rules.reading.routes import Rule, declare
from django.urls import path, register_converter
from servicekit.consuming.replay_api import ReplaysView
from servicekit.rest.fields import IdConverter

from notification import api, internal_api
from notification.models import BOARD

register_converter(IdConverter, "id")

urlpatterns = [
    path("v1/notifications", declare(Rule.OWN, api.NotificationsView.as_view())),
    path("v1/notifications/all", declare(Rule.OWN, api.CausesView.as_view())),
    path("v1/notifications/count", declare(Rule.OWN, api.CountsView.as_view())),
    path("v1/notifications/seen", declare(Rule.OWN, api.MarkView.as_view())),
    path("v1/notifications/read", declare(Rule.OWN, api.MarkView.as_view(as_read=True))),
    path("v1/notifications/<id:notification_id>/read", declare(Rule.OWN, api.ReadView.as_view())),
    path("v1/notifications/selection", declare(Rule.OWN, api.SelectionView.as_view())),
    path("v1/threads/<id:article_id>/read", declare(Rule.OWN, api.ThreadReadView.as_view())),
    path("v1/follows", declare(Rule.OWN, api.FollowsView.as_view())),
    path("v1/follows/articles/<id:subject_id>", declare(Rule.OWN, api.FollowView.as_view())),
    path("v1/follows/boards/<id:subject_id>", declare(Rule.OWN, api.FollowView.as_view(kind=BOARD))),
    path("v1/mutes", declare(Rule.OWN, api.MutesView.as_view())),
    path("v1/mutes/<id:article_id>", declare(Rule.OWN, api.MuteView.as_view())),
    path("v1/blocks", declare(Rule.OWN, api.BlocksView.as_view())),
    path("v1/notices/<id:article_id>", declare(Rule.STAFF, api.NoticeView.as_view())),
    path("v1/internal/staff", declare(Rule.STAFF, internal_api.StaffView.as_view())),
    path("v1/internal/blocks", declare(Rule.STAFF, internal_api.BlockChangesView.as_view())),
    path("v1/internal/mail", declare(Rule.STAFF, internal_api.MailQueueView.as_view())),
    path("v1/internal/mentions", declare(Rule.STAFF, internal_api.MentionsView.as_view())),
    path("v1/replays", declare(Rule.STAFF, ReplaysView.as_view(make_projection="servicekit.inbox.handling.make_inbox"))),
]
